package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A scope that a candidacy declared is on demand: the next candidacy can declare it again. While it has no
// leader and no session names it, it is idle if its last leader released it without a failure, and abandoned otherwise. Idle
// scopes are removed after a while. Abandoned scopes show that something has failed, so they are removed
// only when their room is needed. Neither is removed while it has an assignment, which would be lost with it.
// Removing a scope cannot repeat a fence, because one counter serves all.

const (
	// collectBatch is how many scopes are removed at once to make room.
	collectBatch = 256
	// collectRounds limits the batches that one command removes.
	collectRounds = 8
)

// demand indexes which scopes nobody wants. It is derived from the sessions and scopes.
type demand struct {
	named           map[string]int    // by scope id, the candidacies of live sessions that name it
	idle, abandoned map[string]*scope // those that may be removed
	kept            map[string]*scope // idle, but not to be removed: assigned or cordoned scopes, and Kubernetes Leases without a holder
}

func newDemand() demand {
	return demand{named: map[string]int{}, idle: map[string]*scope{}, abandoned: map[string]*scope{}, kept: map[string]*scope{}}
}

func (d *demand) remove(sc *scope) {
	delete(d.idle, sc.Spec.Id)
	delete(d.abandoned, sc.Spec.Id)
	delete(d.kept, sc.Spec.Id)
}

// update files a scope after its leader, its candidacies, its assignment or its flags have changed.
func (d *demand) update(sc *scope) {
	d.remove(sc)
	switch id := sc.Spec.Id; {
	case sc.Leader == 0 && sc.cordoned:
		d.kept[id] = sc
	case sc.Leader != 0 || d.named[id] > 0:
	case sc.isLeaseObject() && !sc.Lease.Expired:
		d.kept[id] = sc
	case !sc.OnDemand:
	case sc.Assigned != nil && sc.Abandoned:
	case sc.Assigned != nil:
		d.kept[id] = sc
	case sc.Abandoned:
		d.abandoned[id] = sc
	default:
		d.idle[id] = sc
	}
}

// countNamed adds the candidacies of a live session to the index (sign 1), or subtracts them (sign -1).
func (g *Registry) countNamed(sign int, stands ...*logpb.Stand) {
	for _, st := range stands {
		id := st.Selector.GetId()
		if id == "" {
			continue
		}
		if g.demand.named[id] += sign; g.demand.named[id] == 0 {
			delete(g.demand.named, id)
		}
		if sc := g.scopes[id]; sc != nil {
			g.wake(sc)
			g.demand.update(sc)
			if g.paced() && sc.isShard() && (sc.leader == nil || sc.orphaned()) { // it may have entered or left the queue
				g.outcome.Unfilled = true
			}
		}
	}
}

// wake starts the vacancy of an idle scope again, because only now is a leader missing.
func (g *Registry) wake(sc *scope) {
	if g.Idle(sc.Spec.Id) && !sc.cordoned {
		g.edit(sc)
		sc.VacantSinceNs = g.entry.WallNs
		sc.endOutage()
	}
}

// makePermanent ends the on-demand state of a scope.
func (g *Registry) makePermanent(sc *scope) {
	if sc != nil && sc.OnDemand {
		g.wake(sc)
		g.edit(sc)
		sc.OnDemand, sc.Abandoned, sc.Lock = false, false, false
		g.demand.update(sc)
	}
}

// keepForUndeclaring makes scopes permanent if candidacies name them that could not declare them again.
func (g *Registry) keepForUndeclaring(stands ...*logpb.Stand) {
	for _, st := range stands {
		if !st.Declare {
			g.makePermanent(g.scopes[st.Selector.GetId()])
		}
	}
}

// demandMet updates an on-demand scope that s has been elected for. If s campaigns by kind or labels, the
// scope becomes permanent, because s would not declare it again.
func (g *Registry) demandMet(sc *scope, s *session) {
	if !sc.OnDemand {
		return
	}
	sc.Abandoned = false
	sc.OnDemand = slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return st.Selector.GetId() == sc.Spec.Id })
	sc.Lock = sc.OnDemand && s.wantsOnlyAsLock(sc)
	g.demand.update(sc)
}

// admitScopes is mayDeclare, but removes scopes that nobody wants if their room is needed.
func (g *Registry) admitScopes(specs []*logpb.ScopeSpec, most int) *core.Error {
	if len(specs) > 0 && len(g.demand.idle) >= core.MaxIdleScopes {
		g.collect(g.demand.idle, collectBatch, g.unnamedByCommand(""))
	}
	err := g.mayDeclare(specs, most)
	for range collectRounds {
		if err == nil || err.Code != core.CodeLimit {
			break
		}
		owner := ""
		if g.checkOwnScopeQuota(specs) != nil {
			owner = g.command.Quota.MemberId
		}
		if may := g.unnamedByCommand(owner); !g.collect(g.demand.idle, collectBatch, may) && !g.collect(g.demand.abandoned, collectBatch, may) {
			break
		}
		err = g.mayDeclare(specs, most)
	}
	return err
}

// unnamedByCommand returns a filter that accepts the scopes that the current command does not name. If owner
// is not empty, it accepts only those that count against that member's quota.
func (g *Registry) unnamedByCommand(owner string) func(*scope) bool {
	named := map[string]bool{g.command.GetStand().GetSelector().GetId(): true}
	for _, st := range g.command.GetOpenSession().GetStands() {
		named[st.Selector.GetId()] = true
	}
	for _, spec := range g.command.GetDeclareScopes().GetScopes() {
		named[spec.Id] = true
	}
	return func(sc *scope) bool { return !named[sc.Spec.Id] && (owner == "" || sc.DeclaredBy == owner) }
}

// collect removes the n scopes that have been vacant longest among those that may accepts. It reports
// whether it removed any. Their job histories stay.
func (g *Registry) collect(among map[string]*scope, n int, may func(*scope) bool) bool {
	var found []*scope
	core.SortedKeysWhere(among, func(sc *scope) bool {
		if may(sc) {
			found = append(found, sc)
		}
		return false
	})
	slices.SortFunc(found, func(a, b *scope) int {
		if a.VacantSinceNs != b.VacantSinceNs {
			return cmp.Compare(a.VacantSinceNs, b.VacantSinceNs)
		}
		return cmp.Compare(a.Spec.Id, b.Spec.Id)
	})
	for _, sc := range found[:min(n, len(found))] {
		g.drop(sc, core.ReasonScopeIdle)
	}
	return len(found) > 0
}

func idleTooLong(sc *scope, wallNs int64) bool { return wallNs-sc.VacantSinceNs >= int64(core.MaxIdle) }

func (g *Registry) collectScopes() {
	g.collect(g.demand.idle, core.MaxScopesPerCmd, func(sc *scope) bool { return idleTooLong(sc, g.entry.WallNs) })
	for _, key := range g.goneTooLong(g.entry.WallNs) {
		g.uncordonGroup(g.state.GroupCordons[key], core.ReasonProcessGone)
	}
}

// CollectionDue reports whether a scope has been idle for [core.MaxIdle] at a wall time, or a cordoned process
// has been gone for [core.MaxGone].
func (g *Registry) CollectionDue(wallNs int64) (due bool) {
	core.SortedKeysWhere(g.demand.idle, func(sc *scope) bool {
		due = due || idleTooLong(sc, wallNs)
		return false
	})
	return due || len(g.goneTooLong(wallNs)) > 0
}

// IdleScopes returns the number of idle scopes. See [Registry.Idle].
func (g *Registry) IdleScopes() int { return len(g.demand.idle) + len(g.demand.kept) }

// Idle reports whether a scope has no leader and needs none: a candidacy declared it, its last leader
// released it without a failure, and no session campaigns for it by id. A Kubernetes Lease that was released, or never
// held, is idle too, and so is a cordoned scope.
func (g *Registry) Idle(scope string) bool {
	return g.demand.idle[scope] != nil || g.demand.kept[scope] != nil
}
