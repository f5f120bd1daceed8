package tables

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file indexes the scopes without a leader, and which of them are idle or abandoned.

// vacancies indexes the scopes without a leader.
type vacancies struct {
	ByID    map[string]*Scope
	byTrait map[Trait]map[string]*Scope
}

func newVacancies() vacancies {
	return vacancies{ByID: map[string]*Scope{}, byTrait: map[Trait]map[string]*Scope{}}
}

func (v *vacancies) Add(sc *Scope) {
	if v.ByID[sc.Spec.Id] == sc {
		return
	}
	v.ByID[sc.Spec.Id] = sc
	for _, t := range sc.Traits {
		if v.byTrait[t] == nil {
			v.byTrait[t] = map[string]*Scope{}
		}
		v.byTrait[t][sc.Spec.Id] = sc
	}
}

func (v *vacancies) Remove(sc *Scope) {
	if v.ByID[sc.Spec.Id] == nil {
		return
	}
	delete(v.ByID, sc.Spec.Id)
	for _, t := range sc.Traits {
		if delete(v.byTrait[t], sc.Spec.Id); len(v.byTrait[t]) == 0 {
			delete(v.byTrait, t)
		}
	}
}

// Matching lists the first n vacancies that match a selector, in order of their ids. It examines
// only those with the rarest of its traits.
func (v *vacancies) Matching(sel *logpb.Selector, n int) (found []*Scope) {
	wanted := SelectorTraits(sel)
	among := v.ByID
	for _, t := range wanted {
		if with := v.WithTrait(t); len(with) < len(among) {
			among = with
		}
	}
	ids := FirstIDs{N: n}
	core.SortedKeysWhere(among, func(sc *Scope) bool {
		if HasTraits(sc.Spec, wanted) {
			ids.Add(sc.Spec.Id)
		}
		return false
	})
	for _, id := range ids.Sorted() {
		found = append(found, among[id])
	}
	return found
}

// WithTrait returns the vacancies with a trait, by id. The caller must not modify the map.
func (v *vacancies) WithTrait(t Trait) map[string]*Scope {
	if t.Name != traitID {
		return v.byTrait[t]
	}
	if sc := v.ByID[t.Value]; sc != nil {
		return map[string]*Scope{t.Value: sc}
	}
	return nil
}

// demand indexes which scopes nobody wants. It is derived from the sessions and scopes.
type demand struct {
	Named           map[string]int    // by scope id, the candidacies of live sessions that name it
	Idle, Abandoned map[string]*Scope // those that may be removed
	Kept            map[string]*Scope // idle, but not to be removed: assigned or cordoned scopes, and Kubernetes Leases without a holder
}

func newDemand() demand {
	return demand{Named: map[string]int{}, Idle: map[string]*Scope{}, Abandoned: map[string]*Scope{}, Kept: map[string]*Scope{}}
}

func (d *demand) remove(sc *Scope) {
	delete(d.Idle, sc.Spec.Id)
	delete(d.Abandoned, sc.Spec.Id)
	delete(d.Kept, sc.Spec.Id)
}

// Update reindexes a scope after its leader, its candidacies, its assignment or its flags have changed.
func (d *demand) Update(sc *Scope) {
	d.remove(sc)
	switch id := sc.Spec.Id; {
	case sc.Leader == 0 && sc.Cordoned:
		d.Kept[id] = sc
	case sc.Leader != 0 || d.Named[id] > 0:
	case sc.IsLeaseObject() && !sc.Lease.Expired:
		d.Kept[id] = sc
	case !sc.OnDemand:
	case sc.Assigned != nil && sc.Abandoned:
	case sc.Assigned != nil:
		d.Kept[id] = sc
	case sc.Abandoned:
		d.Abandoned[id] = sc
	default:
		d.Idle[id] = sc
	}
}

// IsIdle reports whether a scope has no leader and needs none: a candidacy declared it, its last leader
// released it without a failure, and no session campaigns for it by id. A Kubernetes Lease that was released, or never
// held, is idle too, and so is a cordoned scope.
func (g *Tables) IsIdle(scope string) bool {
	return g.Demand.Idle[scope] != nil || g.Demand.Kept[scope] != nil
}

// IdleTooLong reports whether an idle scope has been vacant for [core.MaxIdle] at wallNs.
func IdleTooLong(sc *Scope, wallNs int64) bool { return wallNs-sc.VacantSinceNs >= int64(core.MaxIdle) }

// SteadyAfter is how long a leadership must last to end a crash loop.
const SteadyAfter = time.Minute

// UnservedSince returns the wall time at which the scope's outage began.
func UnservedSince(p *logpb.Scope) int64 { return cmp.Or(p.UnservedSinceNs, p.VacantSinceNs) }
