package apply

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A drain moves the scopes of a cordoned session to other candidates, through handover requests. This file also drains the
// sessions of processes that shut down.

// startDrain requests the first handovers from the sessions that a drain now applies to.
func (g *Machine) startDrain(sessions []*session, within *int64) {
	before := len(g.Handovers)
	for _, s := range sessions {
		if within != nil {
			g.shortenHandovers(s, within)
		}
		if len(g.Handovers)-before < core.MaxLeads || !g.Follows(rule.BoundedDrainEntries) { // otherwise the entry is large enough, and the registrar continues
			g.drainNext(s, "")
		}
	}
}

// shortenHandovers applies a drain's time limit to a session's pending handovers. A request of another kind keeps its
// requester, and its own deadline if that is earlier.
func (g *Machine) shortenHandovers(s *session, within *int64) {
	for _, id := range core.SortedKeysWhere(s.Leads, func(sc *scope) bool { return sc.Ask != nil }) {
		sc := s.Leads[id]
		g.shortenPrepare(sc, g.drainPrepareLimit(s))
		if sc.Ask.Reason == core.AskDrain {
			g.requestHandover(sc, core.AskDrain, election.SuccessorIn(sc.Ask), within)
			continue
		}
		handover := proto.CloneOf(sc.Ask)
		left := handover.UntilNs - g.Entry.WallNs
		if handover.Preparing != 0 { // the leader's time limit has not started
			left = handover.GetWithinNs()
		}
		if handover.Final || handover.WithinNs != nil && left <= *within {
			continue
		}
		if handover.WithinNs = within; *within == 0 {
			handover.Preparing = 0
		}
		if handover.Preparing == 0 {
			startDeadline(handover, g.Entry.WallNs)
		}
		if g.handoverFits(sc, handover) {
			g.replaceHandover(sc, handover)
			g.record(core.EventDrainRequested, sc, s, handover.Reason)
		}
	}
}

// drainNext requests handovers of a draining session's next scopes that have another candidate, in order of their ids,
// starting after the id `after`. The registrar requests the rest; see registry.Registry.PlanDrains.
func (g *Machine) drainNext(s *session, after string) {
	limit := g.DrainLimit(s)
	if len(s.DrainHandovers) >= limit {
		return
	}
	// Only an operator's command retries early after a successor failed to prepare.
	retries := g.Command.GetCordon() != nil
	for _, id := range core.SortedKeysWhere(s.Leads, func(sc *scope) bool { return sc.Ask == nil && sc.Spec.Id > after }) {
		if len(s.DrainHandovers) >= limit || g.DrainWaits(s.Leads[id], g.Entry.WallNs, g.successorBallot) {
			return
		}
		if sc := s.Leads[id]; (retries || !sc.HeldForRetry(g.Entry.WallNs)) && g.CanMove(sc) && !g.requestHandover(sc, core.AskDrain, election.Successor{}, nil) {
			return // the registrar retries
		}
	}
}

// lastDrainExamined returns the id up to which a draining session's scopes have been examined, once it
// has released `resigned`. drainNext continues after it.
func lastDrainExamined(s *session, resigned string) string {
	for _, id := range core.SortedKeys(s.DrainHandovers) {
		resigned = max(resigned, id)
	}
	return resigned
}

// continuesDrain reports whether completing a handover makes a drain request the next ones. After a final request the
// registrar does that instead, because the leader's lease would otherwise not be renewed before the drain is over.
func continuesDrain(a *logpb.Ask) bool { return a.GetReason() == core.AskDrain && !a.Final }

func (g *Machine) continueDrain(s *session, resigned string) {
	if g.IsDraining(s) && len(s.DrainHandovers) <= tables.DrainBatchSize/2 && !g.DrainsAtOnce(s) {
		g.drainNext(s, lastDrainExamined(s, resigned))
	}
}

// endDrain ends a member's drain and withdraws the pending requests that can still be cancelled.
func (g *Machine) endDrain(member string) {
	delete(g.State.Draining, member)
	delete(g.State.DrainWithinNs, member)
	for _, id := range g.SessionsByMember[member] {
		g.withdrawDrain(g.Sessions[id])
	}
}

// withdrawDrain withdraws a session's requests that can still be cancelled, unless another drain applies to it.
func (g *Machine) withdrawDrain(s *session) {
	if g.IsDraining(s) {
		return
	}
	for _, name := range core.SortedKeysWhere(s.DrainHandovers, func(sc *scope) bool { return !sc.Ask.Final && !g.leaderIsExiting(sc) }) {
		g.withdrawHandover(s.DrainHandovers[name])
	}
}

// A process that stops withdraws with a drain, and leads each scope until its handover is requested. Unlike an operator's
// drain, this one also covers the scopes that have no successor, and leaves no cordon behind.

func (g *Machine) beginShutdown(s *session, sel *logpb.Selector) {
	wanted := tables.SelectorTraits(sel)
	selected := func(sc *scope) bool { return tables.HasTraits(sc.Spec, wanted) }
	for _, id := range core.SortedKeysWhere(s.Leads, selected) {
		sc := s.Leads[id]
		g.EditScope(sc)
		sc.Leaving, g.Leaving[id] = true, sc
	}
	for _, id := range core.SortedKeysWhere(s.Preparing, selected) {
		g.tryNextSuccessor(s.Preparing[id])
	}
}

// continueShutdowns starts the handovers that stopping processes wait for. It runs after each entry, because almost any
// command can free or remove a successor.
func (g *Machine) continueShutdowns() {
	if len(g.Leaving) == 0 {
		return
	}
	// Many releases follow each batch, and must not read every shard. The empty entry that begins a term can have no limit.
	if g.EntryLimitsShards() && g.Entry.GetMaxShards() == 0 && onlyReleases(g.Entry) || g.PacesShards() && len(g.Entry.Commands) == 0 {
		g.outcome.Postponed = true
		return
	}
	g.successors = nil // the entry may have added candidates
	waiting, requested := map[*session]bool{}, map[string]uint32{}
	due := func(sc *scope) bool {
		return tables.Movable(sc) && !waiting[sc.LeaderSession] && !g.postponesShutdown(sc, requested[sc.Set])
	}
	for _, id := range core.SortedKeysWhere(g.Leaving, due) {
		if sc := g.Leaving[id]; due(sc) {
			g.Command = &logpb.Command{Actor: sc.LeaderSession.MemberId, CorrelationId: fmt.Sprint("shutdown-", sc.Leader, "-", g.State.Revision)}
			waiting[sc.LeaderSession] = g.shutdownWaits(sc) || !g.requestHandover(sc, core.AskShutdown, election.Successor{}, nil)
			if sc.Ask != nil && g.IsPooled(sc) {
				requested[sc.Set]++
			}
		}
	}
}

// shutdownWaits is like [election.Elector.DrainWaits] for a process that stops.
func (g *Machine) shutdownWaits(sc *scope) bool {
	return g.Policy().AwaitsSuccessor(placement.Shutdown, sc, g.Entry.WallNs, g.successorBallot)
}

// postponesShutdown reports whether the entry has reached its limit of handovers for a set of shards. The leader serves the
// other shards meanwhile.
func (g *Machine) postponesShutdown(sc *scope, requested uint32) bool {
	postpones := g.EntryLimitsShards() && requested >= g.Entry.GetMaxShards() && g.IsPooled(sc)
	g.outcome.Postponed = g.outcome.Postponed || postpones
	return postpones
}

// onlyReleases reports whether an entry only releases scopes or reports them open.
func onlyReleases(e *logpb.Entry) bool {
	return !slices.ContainsFunc(e.Commands, func(c *logpb.Command) bool {
		r := c.GetResign()
		return r == nil || len(r.Rests)+len(r.Ready) > 0
	})
}
