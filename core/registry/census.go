package registry

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Census holds the state of every scope at one revision. Taking it examines no scope, and later entries do not change it, so it
// can be read while they are applied. It is not safe for concurrent use.
type Census struct {
	listing   *Listing
	diagnosis *diagnosis
	fitness   []fitness       // in the order of the listing's sessions
	nextTry   []time.Duration // likewise; see [TroubledWorker.RetryIn]
	pooling   bool
	sets      map[string]setCount
	cordons   map[string]*logpb.ScopeCordon
	// Only the keys of these may be read.
	idle, kept map[string]*scope
}

// Census takes a census at wallNs, a time in Unix nanoseconds.
func (g *Registry) Census(wallNs int64) *Census {
	c := &Census{
		listing: g.List(), pooling: g.follows(shardsInSteps), sets: maps.Clone(g.sets), cordons: maps.Clone(g.state.ScopeCordons),
		idle: maps.Clone(g.demand.idle), kept: maps.Clone(g.demand.kept),
	}
	for _, p := range c.listing.sessions {
		s := g.sessions[core.SessionID(p.Id)]
		c.fitness, c.nextTry = append(c.fitness, g.fitnessOf(s, wallNs)), append(c.nextTry, g.nextTry(s, wallNs))
	}
	c.diagnosis = g.newDiagnosis(wallNs, func(s *session) fitness { return c.fitness[findSession(c.listing.sessions, s.Id)] })
	return c
}

// CensusEntry is one scope of a [Census]. Its messages must not be modified.
type CensusEntry struct {
	Scope      *logpb.Scope
	Leader     *logpb.Session // nil if it is vacant
	OpeningFor time.Duration  // how long the leader has been opening the shard
	Vacancy    Vacancy
	Idle       bool   // see [Registry.IdleAt]
	Unserved   bool   // it is neither idle nor cordoned, and is vacant, not yet open or in a crash loop
	Outage     Outage // set if it is unserved
}

// Status describes the scope, including why it is vacant.
func (e *CensusEntry) Status() ScopeStatus {
	status := statusOf(e.Scope, e.Leader)
	status.Vacancy, status.Idle = e.Vacancy, e.Idle
	return status
}

// Each visits every scope, in no order. The entry is valid only during the call.
func (c *Census) Each(visit func(*CensusEntry)) {
	var index *candidacyIndex
	var e CensusEntry
	sessions := make(map[uint64]*logpb.Session, len(c.listing.sessions))
	for _, s := range c.listing.sessions {
		sessions[s.Id] = s
	}
	for _, p := range c.listing.scopes {
		sc := scope{Scope: p}
		e = CensusEntry{Scope: p, Leader: sessions[p.Leader], OpeningFor: sc.openingFor(c.diagnosis.wallNs)}
		if e.Leader == nil && p.Leader != 0 {
			e.Scope = vacated(p, c.listing.leaderOf(p))
		}
		if e.Leader == nil {
			if index == nil {
				index = c.indexCandidacies()
			}
			e.Vacancy, e.Idle = c.whyVacant(&sc, index), c.idle[p.Spec.Id] != nil || c.kept[p.Spec.Id] != nil
			e.Idle = e.Idle || longDeadLock(p, c.diagnosis.wallNs) && !index.named[p.Spec.Id]
		}
		if !e.Idle && c.cordons[p.Spec.Id] == nil {
			e.Outage, e.Unserved = outageOf(e.Scope, c.diagnosis.wallNs)
		}
		visit(&e)
	}
}

// TroubledWorkers lists all the workers of [Registry.TroubledWorkers].
func (c *Census) TroubledWorkers() []TroubledWorker {
	return troubledWorkers(c.listing.scopes, c.listing.sessions, c.diagnosis.wallNs, func(i int) time.Duration { return c.nextTry[i] })
}

// candidacyIndex is a census's own copy of the slates.
type candidacyIndex struct {
	eligible, barred slates
	named            map[string]bool // the ids that selectors ask for
	labels           []string        // the keys of the labels that selectors ask for

	// Shards are declared in runs, so most have the contenders of the scope before them.
	last       *logpb.ScopeSpec
	contenders contenders
}

func (c *Census) indexCandidacies() *candidacyIndex {
	x := &candidacyIndex{eligible: newSlates(), barred: newSlates(), named: map[string]bool{}}
	labels := map[string]string{core.LabelNamespace: ""}
	for i, p := range c.listing.sessions {
		s, into := &session{Session: p}, &x.eligible
		if c.fitness[i].barredFor != "" {
			into = &x.barred
		}
		for _, st := range p.Stands {
			into.enter(s, st)
			x.named[st.Selector.GetId()] = true
			maps.Copy(labels, st.Selector.GetLabels())
		}
	}
	x.labels = core.SortedKeys(labels)
	return x
}

// likeLast reports whether no selector by kind or labels can tell a scope from the last one. With many labels, a lookup is cheaper
// than the comparison.
func (x *candidacyIndex) likeLast(spec *logpb.ScopeSpec) bool {
	return x.last != nil && x.last.Kind == spec.Kind && len(x.labels) <= core.MaxLabels && !slices.ContainsFunc(x.labels, func(key string) bool {
		a, inLast := x.last.Labels[key]
		b, inThis := spec.Labels[key]
		return a != b || inLast != inThis
	})
}

func (c *Census) whyVacant(sc *scope, x *candidacyIndex) Vacancy {
	named := x.named[sc.Spec.Id]
	if named || !x.likeLast(sc.Spec) {
		sc.traits = traitsOf(sc.Spec)
		if x.last, x.contenders = sc.Spec, c.diagnosis.contendersFor(sc, &x.eligible, &x.barred); named {
			x.last = nil
		}
	}
	var set setCount
	if sc.AwaitsRetry {
		set = c.sets[setOf(sc)]
	}
	sc.cordoned = c.cordons[sc.Spec.Id] != nil
	return c.diagnosis.whyVacant(sc, x.contenders, c.pooling && sc.isShard() && !named, set)
}
