package registry

import (
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// This file says why scopes are vacant. It examines the candidates of each slate once, and holds no election.

// unknownWall stands for the time if a caller gives none. Every wait for an election is over by then.
const unknownWall = math.MaxInt64

// ExplainVacancies sets the fields Vacancy and Idle of the scopes without a leader. It removes the expired leader of an orphan.
func (g *Registry) ExplainVacancies(scopes []ScopeStatus) {
	g.ExplainVacanciesAt(scopes, unknownWall)
}

// ExplainVacanciesAt is like [Registry.ExplainVacancies], but a shard that must still wait at wallNs, a time in Unix nanoseconds,
// is not queued, and Idle follows [Registry.IdleAt].
func (g *Registry) ExplainVacanciesAt(scopes []ScopeStatus, wallNs int64) {
	if !slices.ContainsFunc(scopes, func(s ScopeStatus) bool { return !s.Led || s.Orphaned }) {
		return
	}
	barred := g.barredSlates()
	d := g.newDiagnosis(wallNs, func(s *session) fitness { return g.fitnessOf(s, wallNs) })
	for i := range scopes {
		if scopes[i].Orphaned {
			scopes[i].Led, scopes[i].Leader = false, core.Token{}
		}
		if !scopes[i].Led {
			sc := g.scopes[scopes[i].Spec.Id]
			scopes[i].Vacancy = d.whyVacant(sc, d.contendersFor(sc, &g.slates, &barred), g.pooled(sc), g.sets[sc.set])
			scopes[i].Idle = g.IdleAt(sc.Spec.Id, wallNs)
		}
	}
}

// barredSlates indexes the stands that the registry's slates leave out.
func (g *Registry) barredSlates() slates {
	barred := newSlates()
	for _, id := range core.SortedKeysWhere(g.sessions, func(s *session) bool { return s.barred }) {
		for _, st := range g.sessions[id].Stands {
			barred.enter(g.sessions[id], st)
		}
	}
	return barred
}

// fitness is what the registry knows about a session as a candidate, beyond its stored message.
type fitness struct {
	barredFor                  string // the reason of a vacancy; empty unless it is barred
	full, atCapacity, starting bool
}

func (g *Registry) fitnessOf(s *session, wallNs int64) fitness {
	f := fitness{
		full:       len(s.leads) >= g.mostLeads,
		atCapacity: s.capacity > 0 && g.follows(shardCapacities) && s.shards+g.incoming[s.Id] >= s.capacity,
		starting:   g.starting(s, wallNs) && !s.Resumed,
	}
	if s.barred && g.cordonedBy(s) != "" {
		f.barredFor = VacantCordoned
	} else if s.barred {
		f.barredFor = g.Observation(s.MemberId).Ineligible()
	}
	return f
}

// diagnosis explains the vacancies of one revision. It does not refer to the registry, so a [Census] can use it later.
type diagnosis struct {
	wallNs                 int64
	wait                   time.Duration
	forming, awaitResponse bool
	fitness                func(*session) fitness
	graded                 map[gradedSlate]*grades
}

func (g *Registry) newDiagnosis(wallNs int64, f func(*session) fitness) *diagnosis {
	return &diagnosis{
		wallNs: wallNs, wait: g.Wait(), forming: g.state.Forming, awaitResponse: g.follows(shardsAwaitResponse),
		fitness: f, graded: map[gradedSlate]*grades{},
	}
}

// A grade says how close a candidate is to being elected.
type grade int

const (
	gradeFull grade = iota
	gradeAtCapacity
	gradeUnresponsive
	gradeStarting
	gradeReady
)

// grades lists the sessions of a slate by grade.
type grades [gradeReady + 1][]*session

type gradedSlate struct {
	slate    *slate
	forShard bool // capacities apply only to shards
}

func (d *diagnosis) gradeOf(s *session, forShard bool) grade {
	switch f := d.fitness(s); {
	case f.atCapacity && forShard:
		return gradeAtCapacity
	case f.full:
		return gradeFull
	case s.Noted:
		return gradeUnresponsive
	case f.starting:
		return gradeStarting
	}
	return gradeReady
}

func (d *diagnosis) gradesOf(key gradedSlate) *grades {
	all := d.graded[key]
	if all == nil {
		all = &grades{}
		for _, x := range key.slate.stands {
			at := d.gradeOf(x.session, key.forShard)
			all[at] = append(all[at], x.session)
		}
		d.graded[key] = all
	}
	return all
}

// contenders are the sessions that campaign for a scope.
type contenders struct {
	eligible []*grades
	oldest   *session // among the eligible sessions, or else among the barred ones; nil if nobody campaigns
}

func (d *diagnosis) contendersFor(sc *scope, eligible, barred *slates) (c contenders) {
	among := eligible.selecting(sc)
	for _, l := range among {
		c.eligible = append(c.eligible, d.gradesOf(gradedSlate{l, sc.isShard()}))
	}
	if len(among) == 0 {
		among = barred.selecting(sc)
	}
	for _, l := range among {
		if s := l.stands[0].session; c.oldest == nil || s.Id < c.oldest.Id {
			c.oldest = s
		}
	}
	return c
}

// best returns the highest grade among the sessions that do not back off from a scope. Above gradeFull, it also returns one of them.
func (c contenders) best(sc *scope) (grade, *session) {
	for at := gradeReady; at > gradeFull; at-- {
		for _, all := range c.eligible {
			for _, s := range all[at] {
				if !sc.rests(s) {
					return at, s
				}
			}
		}
	}
	return gradeFull, nil
}

func (d *diagnosis) whyVacant(sc *scope, c contenders, pooled bool, set setCount) Vacancy {
	v := Vacancy{Wait: d.wait}
	best, by := c.best(sc)
	due := best == gradeReady || sc.overdue(d.wallNs)
	switch {
	case sc.cordoned:
		v.Reason = VacantScopeCordoned
	case c.oldest == nil:
		v.Reason = VacantNobodyStands
	case len(c.eligible) == 0:
		v.Reason, v.MemberID = d.fitness(c.oldest).barredFor, c.oldest.MemberId
	case d.forming:
		v.Reason = VacantForming
	case best == gradeUnresponsive && pooled && d.awaitResponse:
		v.Reason = VacantUnresponsive
	case best >= gradeUnresponsive && sc.AwaitsRetry:
		v.Reason, v.MemberID = VacantRests, c.oldest.MemberId
		v.Queued = pooled && due && sc.retryDue(set, d.wallNs)
	case best >= gradeUnresponsive && pooled:
		v.Reason, v.Queued = VacantStarting, due
	case best == gradeAtCapacity:
		v.Reason, v.MemberID = VacantAtCapacity, by.MemberId
	case sc.rests(c.oldest):
		v.Reason, v.MemberID = VacantRests, c.oldest.MemberId
	default:
		v.Reason, v.MemberID = VacantFull, c.oldest.MemberId // or it is about to be elected
	}
	return v
}
