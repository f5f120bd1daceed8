package registry

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// Census holds the state of every scope at one revision. Taking it examines no scope, and later entries do not change it, so it
// can be read while they are applied. It is not safe for concurrent use.
type Census struct {
	listing   *Listing
	diagnosis *diagnosis
	fitness   []fitness       // in the order of the listing's sessions
	nextTry   []time.Duration // likewise; see [TroubledWorker.RetryIn]
	sets      map[string]tables.SetCount
	cordons   map[string]*logpb.ScopeCordon
	jobs      []*logpb.Job
	lastRuns  map[string]*logpb.Run // by scope; see [Census.lastRun]
	// objections has only the cordons, drains and observations of members.
	objections tables.Tables
	// Only the keys of these maps may be read.
	idle, kept map[string]*scope
}

// Census takes a census at wallNs, a time in Unix nanoseconds.
func (g *Registry) Census(wallNs int64) *Census {
	c := &Census{
		listing: g.List(), sets: maps.Clone(g.m.Sets), cordons: maps.Clone(g.m.State.ScopeCordons),
		idle: maps.Clone(g.m.Demand.Idle), kept: maps.Clone(g.m.Demand.Kept), jobs: slices.Clone(g.m.State.Jobs),
	}
	c.objections.State = &logpb.State{Cordoned: maps.Clone(g.m.State.Cordoned), Draining: maps.Clone(g.m.State.Draining), Observed: maps.Clone(g.m.State.Observed)}
	c.fitness, c.nextTry = make([]fitness, len(c.listing.sessions)), make([]time.Duration, len(c.listing.sessions))
	for i, p := range c.listing.sessions {
		s := g.m.Sessions[core.SessionID(p.Id)]
		c.fitness[i], c.nextTry[i] = g.fitnessOf(s, wallNs), g.nextTry(s, wallNs)
	}
	c.diagnosis = g.newDiagnosis(wallNs, func(s *session) fitness { return c.fitness[tables.FindSession(c.listing.sessions, s.Id)] })
	return c
}

// CensusEntry is one scope of a [Census]. Its messages must not be modified.
type CensusEntry struct {
	Scope      *logpb.Scope
	Leader     *logpb.Session // nil if it is vacant
	OpeningFor time.Duration  // how long the leader has been opening the shard
	Vacancy    Vacancy
	Idle       bool   // see [Registry.IdleAt]
	Cordoned   bool   // an operator has taken it out of service
	Unserved   bool   // it is neither idle nor cordoned, and is vacant, not yet open or in a crash loop
	Outage     Outage // set if it is unserved
	// Stopping is true if the leader of a service has been asked to hand the scope over. A job or a lock is not a service.
	Stopping bool
}

// Status describes the scope, including why it is vacant.
func (e *CensusEntry) Status() ScopeStatus {
	status := statusOf(e.Scope, e.Leader)
	status.Vacancy, status.Idle = e.Vacancy, e.Idle
	return status
}

// Each visits every scope, in no order. The entry is valid only during the call.
func (c *Census) Each(visit func(*CensusEntry)) {
	var index *censusIndex
	var e CensusEntry
	var sc scope
	sessions := make(map[uint64]*logpb.Session, len(c.listing.sessions))
	for _, s := range c.listing.sessions {
		sessions[s.Id] = s
	}
	for _, p := range c.listing.scopes {
		sc = scope{Scope: p}
		e = CensusEntry{Scope: p, Leader: sessions[p.Leader], OpeningFor: sc.OpeningFor(c.diagnosis.wallNs)}
		if e.Leader == nil && p.Leader != 0 {
			e.Scope = asVacant(p, c.listing.leaderOf(p))
		}
		if e.Leader != nil {
			e.Stopping = p.Ask != nil && p.Ask.Preparing == 0 && !p.Lock && c.lastRun(p).GetFence() != p.Fence
		} else {
			if index == nil {
				index = c.indexCandidacies()
			}
			e.Vacancy, e.Idle = c.whyVacant(&sc, index), c.idle[p.Spec.Id] != nil || c.kept[p.Spec.Id] != nil
			e.Idle = e.Idle || !index.named[p.Spec.Id] &&
				(longDeadLock(p, c.diagnosis.wallNs) || p.Abandoned && endedWell(p, c.lastRun(p), c.diagnosis.wallNs))
		}
		if e.Cordoned = c.cordons[p.Spec.Id] != nil; !e.Idle && !e.Cordoned {
			e.Outage, e.Unserved = outageOf(e.Scope, c.diagnosis.wallNs)
		}
		visit(&e)
	}
}

// lastRun returns the last run of a scope, if it is a job. Most censuses never ask, and so index no jobs.
func (c *Census) lastRun(p *logpb.Scope) *logpb.Run {
	if c.lastRuns == nil {
		c.lastRuns = make(map[string]*logpb.Run, len(c.jobs))
		for _, job := range c.jobs {
			c.lastRuns[job.Scope] = job.LastRun
		}
	}
	return c.lastRuns[p.Spec.Id]
}

// TroubledWorkers lists all the workers of [Registry.TroubledWorkers].
func (c *Census) TroubledWorkers() []TroubledWorker {
	return troubledWorkers(c.listing.scopes, c.listing.sessions, c.diagnosis.wallNs, func(i int) time.Duration { return c.nextTry[i] })
}

// censusIndex is a census's own copy of the candidacy lists, for one pass over the scopes.
type censusIndex struct {
	sessions         []*session // in the order of the listing
	eligible, barred tables.CandidacyIndex
	named            map[string]bool        // the ids that selectors ask for
	labels           []string               // the keys of the labels that selectors ask for
	successors       map[*grades][]*session // see successorsAmong

	// Shards are declared in runs, so most have the same contenders as the previous scope.
	last       *logpb.ScopeSpec
	lastSet    string // the start of the ids in its set, if no selector can tell those shards apart
	contenders contenders
}

func (c *Census) indexCandidacies() *censusIndex {
	x := &censusIndex{eligible: tables.NewCandidacyIndex(), barred: tables.NewCandidacyIndex(), named: map[string]bool{}, successors: map[*grades][]*session{}}
	labels := map[string]string{core.LabelNamespace: ""}
	for i, p := range c.listing.sessions {
		s, into := &session{Session: p, Name: core.ProcessName(p.Process, core.SessionID(p.Id))}, &x.eligible
		if x.sessions = append(x.sessions, s); c.fitness[i].barredFor != "" {
			into = &x.barred
		}
		for _, st := range p.Stands {
			into.Add(s, st)
			x.named[st.Selector.GetId()] = true
			maps.Copy(labels, st.Selector.GetLabels())
		}
	}
	x.labels = core.SortedKeys(labels)
	return x
}

// likeLast reports whether no selector by kind or labels can distinguish a scope from the previous one. With many labels, a lookup is cheaper
// than the comparison.
func (x *censusIndex) likeLast(spec *logpb.ScopeSpec) bool {
	if x.last != nil && x.lastSet != "" && strings.HasPrefix(spec.Id, x.lastSet) { // the id implies the kind and the namespace
		return true
	}
	return x.last != nil && x.last.Kind == spec.Kind && len(x.labels) <= core.MaxLabels && !slices.ContainsFunc(x.labels, func(key string) bool {
		a, inLast := x.last.Labels[key]
		b, inThis := spec.Labels[key]
		return a != b || inLast != inThis
	})
}

// turnTo reports whether a scope may have other candidacy lists than the previous one. If so, it sets the traits of the scope.
func (x *censusIndex) turnTo(sc *scope) bool {
	named := x.named[sc.Spec.Id]
	if !named && x.likeLast(sc.Spec) {
		return false
	}
	if sc.Traits, x.last, x.lastSet = tables.TraitsOf(sc.Spec), sc.Spec, ""; named {
		x.last = nil
	}
	if set := core.KindShard + "/" + tables.SetOf(sc) + "/"; len(x.labels) == 1 && strings.HasPrefix(sc.Spec.Id, set) {
		x.lastSet = set
	}
	return true
}

func (c *Census) contendersFor(sc *scope, x *censusIndex) contenders {
	if x.turnTo(sc) {
		x.contenders = c.diagnosis.contendersFor(sc, &x.eligible, x.barred.Matching)
	}
	return x.contenders
}

func (c *Census) whyVacant(sc *scope, x *censusIndex) Vacancy {
	var set tables.SetCount
	if sc.AwaitsRetry {
		set = c.sets[tables.SetOf(sc)]
	}
	sc.Cordoned = c.cordons[sc.Spec.Id] != nil
	return c.diagnosis.whyVacant(sc, c.contendersFor(sc, x), sc.IsShard() && !x.named[sc.Spec.Id], set)
}

// Outage describes a scope that needs service and does not get it.
type Outage struct {
	SinceWall int64 // when it was last served, or first needed, in Unix nanoseconds
	// For is the length of the outage. It excludes the current leadership of a crash loop, which may turn out to be stable.
	For time.Duration
	// Failing is true if a load has failed in this time, or if the leaders keep crashing.
	Failing  bool
	Attempts uint32 // failed attempts; 0 before protocol 10
}

// SteadyAfter is how long a leadership must last to end a crash loop.
const SteadyAfter = tables.SteadyAfter

// InCrashLoop reports whether a scope counts as unserved although it has a leader. That leader has led for led, and was elected
// after failed attempts that took length in all.
func InCrashLoop(attempts uint32, length, led time.Duration) bool {
	return attempts > 1 && length >= SteadyAfter && led < SteadyAfter
}

// outageOf returns the outage of a scope that needs service, if it has one at wallNs.
func outageOf(p *logpb.Scope, wallNs int64) (o Outage, unserved bool) {
	since, until := tables.UnservedSince(p), wallNs
	if p.Leader != 0 && !p.Opening {
		until = p.IssuedWallNs
		if !InCrashLoop(p.FailedAttempts, time.Duration(until-since), tables.TimeBetween(wallNs, until)) {
			return Outage{}, false
		}
	}
	return Outage{
		SinceWall: since, For: time.Duration(max(0, until-since)),
		Failing: p.OpenFailed || p.FailedAttempts > 0 && p.UnservedSinceNs != 0, Attempts: p.FailedAttempts,
	}, true
}

// Failing returns the outage of a scope whose leaders fail to serve it at wallNs, a time in Unix nanoseconds. It agrees with a [Census].
func (g *Registry) Failing(scope string, wallNs int64) (o Outage, failing bool) {
	sc := g.m.Scopes[scope]
	if sc == nil || sc.Cordoned || g.IdleAt(scope, wallNs) {
		return Outage{}, false
	}
	p := sc.Scope
	if sc.Orphaned() {
		p = asVacant(p, sc.LeaderSession.Session)
	}
	o, _ = outageOf(p, wallNs)
	return o, o.Failing
}

// asVacant returns an orphan as monitoring sees it: vacant since its leader expired.
func asVacant(orphan *logpb.Scope, leader *logpb.Session) *logpb.Scope {
	p := tables.CloneScope(orphan)
	p.Leader, p.VacantSinceNs = 0, leader.Ended.GetWallNs()
	return p
}
