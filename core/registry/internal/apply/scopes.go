package apply

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file declares and retires scopes, enforces their quotas, and removes unused on-demand scopes.

func (g *Machine) declareScopes(c *logpb.DeclareScopes) *core.Error {
	scopes := c.Scopes
	if c.OnlyNew {
		scopes = slices.DeleteFunc(slices.Clone(scopes), func(spec *logpb.ScopeSpec) bool {
			sc := g.Scopes[spec.Id]
			return sc != nil && !sc.Retiring()
		})
	}
	scopes = g.resolvePlacements(scopes)
	if err := g.admitScopes(scopes, g.MaxScopes); err != nil {
		return err
	}
	for _, spec := range scopes {
		g.declareScope(spec)
	}
	for _, spec := range c.Scopes {
		g.makePermanent(g.Scopes[spec.Id])
	}
	if g.Command.Quota == nil {
		for _, spec := range c.Scopes {
			g.chargeTo(g.Scopes[spec.Id], "") // an administrator takes them over
		}
	}
	g.fillVacancies()
	return nil
}

// checkDeclare refuses specifications that contradict the declared scopes or exceed a limit. limit is the maximum number of
// scopes.
func (g *Machine) checkDeclare(scopes []*logpb.ScopeSpec, limit int) *core.Error {
	added, bytes := 0, g.ScopeBytes
	for _, spec := range scopes {
		old := g.Scopes[spec.Id]
		bytes += tables.SpecSize(spec)
		if old != nil && old.Retiring() {
			// The scope's leader may be cut off and still act. Declaring the scope again would
			// elect a second one.
			return core.Refuse(core.CodeRetiring, g.refusalText("scope %q is being retired; declare it again after its leader has released it"), spec.Id)
		}
		if old == nil {
			added++
		} else if old.Spec.Kind != spec.Kind || !maps.Equal(old.Spec.Labels, spec.Labels) {
			return core.Refuse(core.CodeConflict, "scope %q is declared with another kind or other labels; retire it first", spec.Id)
		} else {
			bytes -= proto.Size(old.Spec)
		}
	}
	if err := g.checkScopeQuota(scopes); err != nil {
		return err
	}
	if added > 0 && len(g.Scopes)+added > limit {
		return core.OverLimit("scopes", "there would be more than %d scopes; retire some", limit)
	}
	if bytes > core.MaxScopeBytes {
		return core.OverLimit("labels", g.refusalText("all scopes and their labels would take %d bytes, and the limit is %d; shorten labels, or retire scopes"), bytes, core.MaxScopeBytes)
	}
	return nil
}

// declareScope adds a scope, or changes its preferred member, placement and failover. The change takes effect at
// the next election; a live leader stays.
func (g *Machine) declareScope(spec *logpb.ScopeSpec) {
	if sc := g.Scopes[spec.Id]; sc != nil {
		g.CountScopeBytes(sc, -1)
		g.EditScope(sc)
		g.CountSpread(sc, -1)
		sc.Spec = spec
		g.CountSpread(sc, 1)
		g.CountScopeBytes(sc, 1)
		g.TrackFast(sc)
		return
	}
	sc := &scope{Scope: &logpb.Scope{Spec: spec, VacantSinceNs: g.Entry.WallNs, DeclaredBy: g.Command.Quota.GetMemberId()}, CopiedAt: g.State.Revision, Traits: tables.TraitsOf(spec)}
	sc.OnDemand = g.Follows(rule.ScopesOnDemand) && g.Command.GetDeclareScopes() == nil
	g.AddScope(sc)
	g.CountScopeBytes(sc, 1)
	g.toFill = append(g.toFill, sc)
	g.record(core.EventScopeDeclared, sc, nil, core.ReasonScopeDeclared)
}

func (g *Machine) retireScopes(c *logpb.RetireScopes) *core.Error {
	handoverBytes := g.HandoverBytes
	for _, id := range c.Scopes {
		sc := g.Scopes[id]
		if sc == nil && g.Jobs.Get(id) == nil {
			return core.Refuse(core.CodeNotFound, "scope %q is not declared", id)
		}
		if sc != nil && sc.LeaderSession != nil {
			handoverBytes += proto.Size(g.newHandover(sc, core.AskRetire, election.Successor{}, c.WithinNs))
		}
	}
	if handoverBytes > g.BulkHandoverBytes() {
		return g.tooManyHandovers()
	}
	for _, id := range c.Scopes {
		sc := g.Scopes[id]
		if sc == nil { // it was collected, or the command names it twice
			g.retireJob(id)
			continue
		}
		if g.expireOrphan(sc); sc.LeaderSession == nil {
			g.retireScope(sc)
		} else {
			g.requestHandover(sc, core.AskRetire, election.Successor{}, c.WithinNs)
		}
	}
	return nil
}

// retireJob forgets the job history, if any, of a scope that is not declared.
func (g *Machine) retireJob(id string) {
	if g.Jobs.Get(id) != nil {
		g.Jobs.Forget(id)
		g.appendRecord(&core.Record{Kind: uint32(core.EventScopeRetired), Scope: id, Reason: core.ReasonScopeRetired})
	}
}

// retireScope retires a vacant scope, and forgets its job history.
func (g *Machine) retireScope(sc *scope) {
	g.Jobs.Forget(sc.Spec.Id)
	g.dropScope(sc, core.ReasonScopeRetired)
}

// dropScope removes a vacant scope.
func (g *Machine) dropScope(sc *scope, reason string) {
	g.RemoveScope(sc)
	g.CountBackOffs(sc, -1)
	g.CountScopeBytes(sc, -1)
	g.Vacant.Remove(sc)
	delete(g.Unmet, sc.Spec.Id)
	g.record(core.EventScopeRetired, sc, nil, reason)
}

// resolvePlacements returns the specifications as they are to be stored. One without a placement keeps that of the
// declared scope, so that a program that knows nothing of placements does not remove it.
func (g *Machine) resolvePlacements(specs []*logpb.ScopeSpec) []*logpb.ScopeSpec {
	specs = slices.Clone(specs)
	for i, spec := range specs {
		p := spec.Placement
		if old := g.Scopes[spec.Id]; p == nil && old != nil {
			p = old.Spec.Placement
		}
		if p.GetLabel() == "" {
			p = nil
		}
		if p != spec.Placement {
			specs[i] = tables.ShallowClone(spec)
			specs[i].Placement = p
		}
	}
	return specs
}

// Quotas keep one member from using up shared capacity. They are checked when a command is applied, so
// concurrent requests through different nodes cannot exceed them. Commands without a quota come from
// operators and nodes, and may also use a reserve that members cannot touch.

const (
	// memberSessionBytes is how much of [core.MaxSessionBytes] members may fill. The rest is for the nodes.
	memberSessionBytes = core.MaxSessionBytes / 64 * 63
	// nodeSessionShare reserves one in this many sessions for the nodes.
	nodeSessionShare = 200
	// maxBackOffsPerMember limits the back-offs of all sessions of one member.
	maxBackOffsPerMember = core.MaxRests / 8
)

// chargeTo makes a scope count against the quota of a member, or of nobody if member is empty.
func (g *Machine) chargeTo(sc *scope, member string) {
	if sc.DeclaredBy != member {
		g.CountScopeBytes(sc, -1)
		g.EditScope(sc)
		sc.DeclaredBy = member
		g.CountScopeBytes(sc, 1)
	}
}

// quotaCost returns what declaring specs adds to the quota of the current command, if it has one.
func (g *Machine) quotaCost(specs []*logpb.ScopeSpec) (more tables.Usage) {
	for _, spec := range specs {
		switch q, old := g.Command.Quota, g.Scopes[spec.Id]; {
		case q == nil:
		case old == nil:
			more = tables.Usage{Scopes: more.Scopes + 1, Bytes: more.Bytes + tables.SpecSize(spec) + len(q.MemberId)}
		default:
			more.Bytes += max(0, proto.Size(spec.Placement)-proto.Size(old.Spec.Placement))
		}
	}
	return more
}

// checkScopeQuota refuses new scopes that exceed the quota of the current command, or would use the
// administrators' reserve.
func (g *Machine) checkScopeQuota(specs []*logpb.ScopeSpec) *core.Error {
	more := g.quotaCost(specs)
	return cmp.Or(g.CheckOwnScopeQuota(g.Command.Quota, more), g.CheckScopeReserve(more))
}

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

// countNamed adds the candidacies of a live session to the index (sign 1), or subtracts them (sign -1).
func (g *Machine) countNamed(sign int, candidacies ...*logpb.Stand) {
	for _, st := range candidacies {
		id := st.Selector.GetId()
		if id == "" {
			continue
		}
		if g.Demand.Named[id] += sign; g.Demand.Named[id] == 0 {
			delete(g.Demand.Named, id)
		}
		if sc := g.Scopes[id]; sc != nil {
			g.restartVacancy(sc)
			g.Demand.Update(sc)
			if g.EntryLimitsShards() && sc.IsShard() && (sc.LeaderSession == nil || sc.Orphaned()) { // it may have entered or left the queue
				g.outcome.Unfilled = true
			}
		}
	}
}

// restartVacancy resets the vacancy time of an idle scope, because it needs a leader only from now on.
func (g *Machine) restartVacancy(sc *scope) {
	if g.IsIdle(sc.Spec.Id) && !sc.Cordoned {
		g.EditScope(sc)
		sc.VacantSinceNs = g.Entry.WallNs
		endOutage(sc)
	}
}

// makePermanent ends the on-demand state of a scope.
func (g *Machine) makePermanent(sc *scope) {
	if sc != nil && sc.OnDemand {
		g.restartVacancy(sc)
		g.EditScope(sc)
		sc.OnDemand, sc.Abandoned, sc.Lock = false, false, false
		g.Demand.Update(sc)
	}
}

// makeNamedScopesPermanent makes a scope permanent if it is named by a candidacy that could not declare it again.
func (g *Machine) makeNamedScopesPermanent(candidacies ...*logpb.Stand) {
	for _, st := range candidacies {
		if !st.Declare {
			g.makePermanent(g.Scopes[st.Selector.GetId()])
		}
	}
}

// updateOnDemand updates an on-demand scope that s has been elected for. If s campaigns by kind or labels, the
// scope becomes permanent, because s would not declare it again.
func (g *Machine) updateOnDemand(sc *scope, s *session) {
	if !sc.OnDemand {
		return
	}
	sc.Abandoned = false
	sc.OnDemand = slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return st.Selector.GetId() == sc.Spec.Id })
	sc.Lock = sc.OnDemand && wantsOnlyAsLock(s, sc)
	g.Demand.Update(sc)
}

// wantsOnlyAsLock reports whether all of the session's candidacies that name a scope are marked as locks.
func wantsOnlyAsLock(s *session, sc *scope) bool {
	return !slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return !st.Lock && st.Selector.GetId() == sc.Spec.Id })
}

// admitScopes is checkDeclare, but removes scopes that nobody wants if their room is needed.
func (g *Machine) admitScopes(specs []*logpb.ScopeSpec, limit int) *core.Error {
	if len(specs) > 0 && len(g.Demand.Idle) >= core.MaxIdleScopes {
		g.collect(g.Demand.Idle, collectBatch, g.unnamedByCommand(""))
	}
	err := g.checkDeclare(specs, limit)
	for range collectRounds {
		if err == nil || err.Code != core.CodeLimit {
			break
		}
		owner := ""
		if g.CheckOwnScopeQuota(g.Command.Quota, g.quotaCost(specs)) != nil {
			owner = g.Command.Quota.MemberId
		}
		if may := g.unnamedByCommand(owner); !g.collect(g.Demand.Idle, collectBatch, may) && !g.collect(g.Demand.Abandoned, collectBatch, may) {
			break
		}
		err = g.checkDeclare(specs, limit)
	}
	return err
}

// unnamedByCommand returns a filter that accepts the scopes that the current command does not name. If owner
// is not empty, it accepts only those that count against that member's quota.
func (g *Machine) unnamedByCommand(owner string) func(*scope) bool {
	named := map[string]bool{g.Command.GetStand().GetSelector().GetId(): true}
	for _, st := range g.Command.GetOpenSession().GetStands() {
		named[st.Selector.GetId()] = true
	}
	for _, spec := range g.Command.GetDeclareScopes().GetScopes() {
		named[spec.Id] = true
	}
	return func(sc *scope) bool { return !named[sc.Spec.Id] && (owner == "" || sc.DeclaredBy == owner) }
}

// collect removes the n scopes that have been vacant longest among those that may accepts. It reports
// whether it removed any. Their job histories stay.
func (g *Machine) collect(among map[string]*scope, n int, may func(*scope) bool) bool {
	found, latest := make([]*scope, 0, 2*min(n, len(among))), int64(math.MaxInt64)
	keepOldest := func() {
		slices.SortFunc(found, func(a, b *scope) int {
			if a.VacantSinceNs != b.VacantSinceNs {
				return cmp.Compare(a.VacantSinceNs, b.VacantSinceNs)
			}
			return cmp.Compare(a.Spec.Id, b.Spec.Id)
		})
		found = found[:min(n, len(found))]
	}
	core.SortedKeysWhere(among, func(sc *scope) bool {
		if sc.VacantSinceNs <= latest && may(sc) {
			if found = append(found, sc); len(found) == 2*n {
				keepOldest()
				latest = found[n-1].VacantSinceNs
			}
		}
		return false
	})
	keepOldest()
	for _, sc := range found {
		g.dropScope(sc, core.ReasonScopeIdle)
	}
	return len(found) > 0
}

func (g *Machine) collectScopes() {
	g.collect(g.Demand.Idle, core.MaxScopesPerCmd, func(sc *scope) bool { return tables.IdleTooLong(sc, g.Entry.WallNs) })
	for _, key := range g.GoneTooLong(g.Entry.WallNs) {
		g.uncordonGroup(g.State.GroupCordons[key], core.ReasonProcessGone)
	}
}
