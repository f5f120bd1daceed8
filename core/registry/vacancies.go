package registry

import (
	"math"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file explains why scopes are vacant. It examines each candidacy list once, and holds no election.

// Reasons for a vacancy, besides those of [Observation.Ineligible].
const (
	VacantForming      = "forming"       // elections wait for the first members
	VacantNobodyStands = "nobody-stands" // no live session campaigns for it
	VacantCordoned     = "cordoned"      // its candidates are cordoned
	VacantRests        = "rests"         // its candidates released it, and are still backing off
	VacantFull         = "full"          // its candidates lead as many scopes as one session may
	VacantAtCapacity   = "at-capacity"   // its candidates have as many shards as their capacities allow
	VacantStarting     = "starting"      // its candidates are new, and take shards in steps
	VacantUnresponsive = "unresponsive"  // all candidates of the shard are marked unresponsive

	VacantScopeCordoned = "scope-cordoned" // an operator has cordoned the scope itself
)

// Vacancy says why a scope has no leader.
type Vacancy struct {
	Reason string
	// MemberID is a member that campaigns for the scope but may not be elected. It is empty if there is no candidate.
	MemberID string
	Session  core.SessionID // the session of that candidate
	// Wait is above 0 while elections wait for the leases from before a restore or a jump to expire.
	// See [Registry.Wait].
	Wait time.Duration
	// Queued means that the shard could be elected now, and waits only for its turn. Reason is then [VacantStarting], or
	// [VacantRests] for a retry.
	Queued bool
}

// unknownWall is the time used if a caller gives none. Every wait for an election is over by then.
const unknownWall = math.MaxInt64

// ExplainVacancies sets the fields Vacancy and Idle of the scopes without a leader. It removes the expired leader of an orphan.
func (g *Registry) ExplainVacancies(scopes []ScopeStatus) {
	g.ExplainVacanciesAt(scopes, unknownWall)
}

// ExplainVacanciesAt is like [Registry.ExplainVacancies], but a shard that must still wait at wallNs, a time in Unix nanoseconds,
// is not queued, and Idle follows [Registry.IdleAt].
func (g *Registry) ExplainVacanciesAt(scopes []ScopeStatus, wallNs int64) {
	explain := g.VacancyExplainer(wallNs)
	for i := range scopes {
		explain(&scopes[i])
	}
}

// VacancyExplainer returns a function that does [Registry.ExplainVacanciesAt] for one scope at a time. The function is valid until
// the next entry is applied.
func (g *Registry) VacancyExplainer(wallNs int64) func(*ScopeStatus) {
	d := g.newDiagnosis(wallNs, func(s *session) fitness { return g.fitnessOf(s, wallNs) })
	var index *tables.CandidacyIndex
	barred := func(sc *scope) []*tables.CandidacyList {
		if index == nil {
			index = new(g.barredCandidacies())
		}
		return index.Matching(sc)
	}
	return func(status *ScopeStatus) {
		if status.Orphaned {
			status.Led, status.Leader = false, core.Token{}
		}
		if !status.Led {
			sc := g.m.Scopes[status.Spec.Id]
			status.Vacancy = d.whyVacant(sc, d.contendersFor(sc, &g.m.Candidacies, barred), g.m.IsPooled(sc), g.m.Sets[sc.Set])
			status.Idle = g.IdleAt(sc.Spec.Id, wallNs)
		}
	}
}

// barredCandidacies indexes the candidacies of barred sessions, which the registry's candidacy lists leave out.
func (g *Registry) barredCandidacies() tables.CandidacyIndex {
	barred := tables.NewCandidacyIndex()
	for _, id := range core.SortedKeysWhere(g.m.Sessions, func(s *session) bool { return s.Barred }) {
		for _, st := range g.m.Sessions[id].Stands {
			barred.Add(g.m.Sessions[id], st)
		}
	}
	return barred
}

// fitness is what the registry knows about a session as a candidate, beyond its stored message.
type fitness struct {
	barredFor                                string // the reason of a vacancy; empty unless it is barred
	full, atCapacity, overCapacity, starting bool
}

func (g *Registry) fitnessOf(s *session, wallNs int64) fitness {
	limited, shards := s.Capacity > 0, s.Shards+g.m.Incoming[s.Id]
	f := fitness{
		full:         len(s.Leads) >= g.m.MaxLeads,
		atCapacity:   limited && shards >= s.Capacity,
		overCapacity: limited && shards > s.Capacity,
		starting:     g.m.IsStarting(s, wallNs) && !s.Resumed,
	}
	if s.Barred && g.m.CordonedBy(s) != "" {
		f.barredFor = VacantCordoned
	} else if s.Barred {
		f.barredFor = g.Observation(s.MemberId).Ineligible()
	}
	return f
}

// diagnosis explains the vacancies of one revision. It does not refer to the registry, so a [Census] can use it later.
type diagnosis struct {
	wallNs  int64
	wait    time.Duration
	forming bool
	fitness func(*session) fitness
	graded  map[gradedList]*grades
}

func (g *Registry) newDiagnosis(wallNs int64, f func(*session) fitness) *diagnosis {
	return &diagnosis{
		wallNs: wallNs, wait: g.Wait(), forming: g.m.State.Forming,
		fitness: f, graded: map[gradedList]*grades{},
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

// grades lists the sessions of a candidacy list by grade.
type grades [gradeReady + 1][]*session

type gradedList struct {
	list     *tables.CandidacyList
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

func (d *diagnosis) gradesOf(key gradedList) *grades {
	all := d.graded[key]
	if all == nil {
		all = &grades{}
		for _, x := range key.list.Candidacies {
			at := d.gradeOf(x.Session, key.forShard)
			all[at] = append(all[at], x.Session)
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

func (d *diagnosis) contendersFor(sc *scope, eligible *tables.CandidacyIndex, barred func(*scope) []*tables.CandidacyList) (c contenders) {
	among := eligible.Matching(sc)
	for _, l := range among {
		c.eligible = append(c.eligible, d.gradesOf(gradedList{l, sc.IsShard()}))
	}
	if len(among) == 0 {
		among = barred(sc)
	}
	for _, l := range among {
		if s := l.Candidacies[0].Session; c.oldest == nil || s.Id < c.oldest.Id {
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
				if !sc.IsBackingOff(s) {
					return at, s
				}
			}
		}
	}
	return gradeFull, nil
}

func (d *diagnosis) whyVacant(sc *scope, c contenders, pooled bool, set tables.SetCount) Vacancy {
	v := Vacancy{Wait: d.wait}
	best, by := c.best(sc)
	var about *session
	due := best == gradeReady || election.WaitIsOver(sc, d.wallNs)
	switch {
	case sc.Cordoned:
		v.Reason = VacantScopeCordoned
	case c.oldest == nil:
		v.Reason = VacantNobodyStands
	case len(c.eligible) == 0:
		v.Reason, about = d.fitness(c.oldest).barredFor, c.oldest
	case d.forming:
		v.Reason = VacantForming
	case best == gradeUnresponsive && pooled:
		v.Reason = VacantUnresponsive
	case best >= gradeUnresponsive && sc.AwaitsRetry:
		v.Reason, about = VacantRests, c.oldest
		v.Queued = pooled && due && election.RetryDue(sc, set, d.wallNs)
	case best >= gradeUnresponsive && pooled:
		v.Reason, v.Queued = VacantStarting, due
	case best == gradeAtCapacity:
		v.Reason, about = VacantAtCapacity, by
	case sc.IsBackingOff(c.oldest):
		v.Reason, about = VacantRests, c.oldest
	default:
		v.Reason, about = VacantFull, c.oldest // or it is about to be elected
	}
	if about != nil {
		v.MemberID, v.Session = about.MemberId, about.ID()
	}
	return v
}
