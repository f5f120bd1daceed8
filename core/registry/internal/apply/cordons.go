package apply

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file decides who is barred from elections: it applies the cordons of members, groups and scopes, and gossip's
// observations of members.

// cordon keeps a member from being elected, or lifts the cordon. With a drain, each scope that the member leads also gets a
// handover request as soon as it has another candidate, until the cordon is lifted. Lifting the cordon withdraws the
// drain's pending requests, so that the member keeps what it still leads.
func (g *Machine) cordon(c *logpb.Cordon) *core.Error {
	if c.Process != "" || c.Label != "" {
		return g.cordonGroup(c)
	}
	if !c.Cordoned {
		g.uncordon(c.MemberId)
		return nil
	}
	if len(g.State.Cordoned) >= core.MaxSessions && !g.State.Cordoned[c.MemberId] {
		return core.OverLimit("cordoned", "too many cordoned members; lift a cordon")
	}
	changed := !g.State.Cordoned[c.MemberId] || c.Drain && !g.State.Draining[c.MemberId]
	g.State.Cordoned[c.MemberId] = true
	g.updateBarred(c.MemberId)
	if changed {
		g.recordMember(core.EventMemberCordoned, c.MemberId, cordonReason(c), "")
	}
	if c.Drain {
		g.State.Draining[c.MemberId] = true
		if c.WithinNs != nil {
			g.State.DrainWithinNs[c.MemberId] = *c.WithinNs
		}
		g.startDrain(g.SessionsIn(c), c.WithinNs)
	}
	return nil
}

func cordonReason(c *logpb.Cordon) string {
	if c.Drain {
		return core.AskDrain
	}
	return core.ReasonCordon
}

func (g *Machine) uncordon(member string) {
	had := g.State.Cordoned[member]
	delete(g.State.Cordoned, member)
	g.updateBarred(member)
	if had {
		g.recordMember(core.EventMemberUncordoned, member, core.ReasonUncordon, "")
		g.endDrain(member)
	}
	g.fillVacancies()
}

// A group cordon applies to the sessions of one process, or to all sessions with one label. It works like the cordon of
// a member, and is independent of it. A process keeps its cordon when it opens a new session, so the cordon is stored by
// name and removed only when the process has been gone for a long time.

// groupCordonBytes is an upper bound on the size of a group cordon in a snapshot.
const groupCordonBytes = 1280

func (g *Machine) cordonGroup(c *logpb.Cordon) *core.Error {
	old, sessions := g.State.GroupCordons[tables.GroupKey(c)], g.SessionsIn(c)
	if !c.Cordoned {
		g.uncordonGroup(old, core.ReasonUncordon)
		return nil
	}
	if old == nil && c.Process != "" && len(sessions) == 0 {
		return core.Refuse(core.CodeNotFound, "process %q has no live session; check its name", tables.GroupKey(c))
	}
	if old == nil && len(g.State.GroupCordons) >= core.MaxGroupCordons && !g.dropOldestGone() {
		return core.OverLimit("cordoned", "%d processes and labels are cordoned; lift a cordon, or cordon by label", core.MaxGroupCordons)
	}
	next := &logpb.GroupCordon{MemberId: c.MemberId, Process: c.Process, Label: c.Label}
	if old != nil {
		next = proto.CloneOf(old)
	}
	if old == nil || c.Drain && !old.Drain {
		next.Drain, next.Actor, next.Why = c.Drain, g.Command.Actor, g.Command.Why
		g.recordGroup(core.EventMemberCordoned, next, cordonReason(c))
	}
	next.WithinNs = cmp.Or(c.WithinNs, next.WithinNs)
	g.State.GroupCordons[tables.GroupKey(c)] = next
	for _, s := range sessions {
		g.updateSessionBarred(s)
	}
	if c.Drain {
		g.startDrain(sessions, c.WithinNs)
	}
	return nil
}

func (g *Machine) uncordonGroup(c *logpb.GroupCordon, reason string) {
	if c == nil {
		return
	}
	delete(g.State.GroupCordons, tables.GroupKey(c))
	g.recordGroup(core.EventMemberUncordoned, c, reason)
	for _, s := range g.SessionsIn(c) {
		g.updateSessionBarred(s)
		g.withdrawDrain(s)
	}
	g.fillVacancies()
}

func (g *Machine) recordGroup(kind core.EventKind, c *logpb.GroupCordon, reason string) {
	g.recordMember(kind, c.MemberId, reason, core.Details{Process: c.Process, Label: c.Label}.String())
}

// trackCordonedProcess records whether a cordoned process still has a session, after one was opened or has ended.
func (g *Machine) trackCordonedProcess(s *session) {
	if len(g.State.GroupCordons) == 0 {
		return
	}
	if c := g.State.GroupCordons[s.ProcessID()]; c != nil {
		c = proto.CloneOf(c)
		c.GoneNs = nil
		if len(g.SessionsIn(c)) == 0 {
			c.GoneNs = proto.Int64(g.Entry.WallNs)
		}
		g.State.GroupCordons[s.ProcessID()] = c
	}
}

// dropOldestGone removes the cordon of the process that has been gone longest, and reports whether there was one.
func (g *Machine) dropOldestGone() bool {
	var oldest *logpb.GroupCordon
	for _, key := range core.SortedKeysWhere(g.State.GroupCordons, tables.IsGone) {
		if c := g.State.GroupCordons[key]; oldest == nil || *c.GoneNs < *oldest.GoneNs {
			oldest = c
		}
	}
	g.uncordonGroup(oldest, core.ReasonProcessGone)
	return oldest != nil
}

// The cordon of a scope asks its leader to release it, and prevents any election for it. Cordons are stored by scope id, so
// a cordon also applies after its scope was retired or removed as idle, and then declared again.

// scopeCordonBytes is an upper bound on the size of a scope's cordon in a snapshot.
const scopeCordonBytes = 1280

func (g *Machine) cordonScopes(c *logpb.CordonScopes) *core.Error {
	if err := g.checkCordonScopes(c); err != nil {
		return err
	}
	for _, id := range c.Scopes {
		if c.Cordoned {
			g.cordonScope(id, c.WithinNs)
		} else {
			g.uncordonScope(id)
		}
	}
	g.fillVacancies()
	return nil
}

// checkCordonScopes checks the whole command, so that a refusal changes nothing.
func (g *Machine) checkCordonScopes(c *logpb.CordonScopes) *core.Error {
	added, handoverBytes := map[string]bool{}, g.HandoverBytes
	for _, id := range c.Scopes {
		sc := g.Scopes[id]
		if g.State.ScopeCordons[id] == nil {
			if sc == nil && g.Jobs.Get(id) == nil {
				return core.Refuse(core.CodeNotFound, "scope %q is not declared; check its id, or declare it first", id)
			}
			added[id] = true
		}
		if sc != nil && sc.LeaderSession != nil {
			handoverBytes += proto.Size(sc.Ask) + proto.Size(g.newHandover(sc, core.AskCordon, election.Successor{}, c.WithinNs))
		}
	}
	switch {
	case !c.Cordoned:
	case len(g.State.ScopeCordons)+len(added) > core.MaxScopeCordons:
		return core.OverLimit("scopes", "more than %d scopes would be cordoned; uncordon some, or cordon their member instead", core.MaxScopeCordons)
	case handoverBytes > core.MaxAskBytes:
		return g.tooManyHandovers()
	}
	return nil
}

func (g *Machine) cordonScope(id string, within *int64) {
	if g.State.ScopeCordons[id] == nil {
		g.State.ScopeCordons[id] = &logpb.ScopeCordon{Actor: g.Command.Actor, Why: g.Command.Why, SinceNs: g.Entry.WallNs}
		g.appendRecord(&core.Record{Kind: uint32(core.EventScopeCordoned), Scope: id, Reason: core.ReasonCordon})
	}
	sc := g.Scopes[id]
	if sc == nil {
		return
	}
	g.expireOrphan(sc)
	sc.Cordoned = true
	g.Demand.Update(sc)
	if sc.LeaderSession != nil {
		g.requestHandover(sc, core.AskCordon, election.Successor{}, within)
	}
}

func (g *Machine) uncordonScope(id string) {
	if g.State.ScopeCordons[id] == nil {
		return
	}
	delete(g.State.ScopeCordons, id)
	g.appendRecord(&core.Record{Kind: uint32(core.EventScopeUncordoned), Scope: id, Reason: core.ReasonUncordon})
	sc := g.Scopes[id]
	if sc == nil {
		return
	}
	sc.Cordoned = false
	g.restartVacancy(sc)
	g.Demand.Update(sc)
	switch {
	case sc.LeaderSession == nil:
		g.toFill = append(g.toFill, sc)
	case sc.Ask.GetReason() == core.AskCordon && !sc.Ask.Final && !g.leaderIsExiting(sc):
		g.withdrawHandover(sc)
	}
}

func errCordoned(id string) *core.Error {
	return core.Refuse(core.CodeConflict, "scope %q is cordoned, so it must stay without a leader; uncordon it first", id)
}

// observe applies gossip's observations of members. They end no leadership, and only decide who
// may be elected from now on.
func (g *Machine) observe(c *logpb.ObserveMembers) {
	for _, p := range c.Members {
		g.storeObservation(tables.ObservationOf(p))
	}
	g.fillVacancies()
}

// storeObservation stores an observation if it differs from the current one.
func (g *Machine) storeObservation(o tables.Observation) {
	_, known := g.State.Observed[o.MemberID]
	against := o.Ineligible() != ""
	switch {
	case known && g.Observation(o.MemberID) == o, !known && !against, !known && len(g.State.Observed) >= core.MaxGossipMembers:
		return
	case against:
		g.State.Observed[o.MemberID] = o.Proto()
	default:
		delete(g.State.Observed, o.MemberID)
	}
	g.updateBarred(o.MemberID)
	g.recordMember(core.EventMemberObserved, o.MemberID, cmp.Or(o.Ineligible(), core.HealthAlive.String()), o.Health.String())
}

// clearDeath forgets that a member was dead or had left, since it opened a session.
func (g *Machine) clearDeath(member string) {
	if o := g.Observation(member); o.Health != core.HealthAlive {
		o.Health = core.HealthAlive
		g.storeObservation(o)
	}
}
