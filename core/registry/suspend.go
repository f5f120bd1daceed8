package registry

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// In direct mode a jump may suspend the sessions instead of ending them. A suspended session keeps its scopes and is
// marked unresponsive, until its own copy cancels the mark or another copy expires it. docs/internals/safety.md says
// when each is safe.

// KeepsLeases reports whether a jump may suspend the sessions, and whether jobs may therefore have long leases.
func (g *Registry) KeepsLeases() bool { return g.follows(suspendingJumps) }

// LongestServiceLease is like [Registry.LongestLease], but leaves out the long leases of jobs in direct mode.
func (g *Registry) LongestServiceLease() time.Duration {
	longest := g.state.WaitNs
	for _, s := range g.state.Sessions {
		if !core.IsJobLease(time.Duration(s.TtlNs)) {
			longest = max(longest, s.TtlNs)
		}
	}
	return time.Duration(longest)
}

// suspendAll follows a jump from the revision kept. Elections wait for the leases that lost entries may have granted.
func (g *Registry) suspendAll(kept uint64, longestTTL int64) {
	g.state.WaitNs = max(int64(g.LongestServiceLease()), longestTTL)
	g.state.Forming = true
	g.state.Formation++
	g.state.Changes = max(g.state.Changes, g.state.JumpedTo) // members may have seen views of lost entries
	for _, id := range core.SortedKeys(g.sessions) {
		g.suspend(g.sessions[id], kept)
	}
	g.fillVacancies()
}

func (g *Registry) suspend(s *session, kept uint64) {
	g.editSession(s)
	if s.SuspendedAt == 0 { // otherwise its copy may not have seen the earlier jump yet
		s.SuspendedAt = kept
	}
	s.Noted, s.NotedAgeNs, s.NotedAt = true, 0, g.state.Revision
	g.outcome.Notes = append(g.outcome.Notes, s.id())
	g.touch(s)
	// A lost entry may have replaced the leader of a fast scope while its lease was valid.
	fast := core.SortedKeysWhere(s.leads, func(sc *scope) bool { return sc.Failover == logpb.ScopeSpec_FAILOVER_FAST })
	for _, id := range fast {
		sc := s.leads[id]
		retiring := sc.retiring()
		if g.vacate(sc, core.EventExpired, core.ReasonMoved); retiring {
			g.remove(sc)
		}
	}
	if len(fast) > 0 || g.follows(viewsAfterJumps) {
		g.resetView(s)
	}
}

// Loss is what a registry lacks of one session's changes, after its store has lost entries.
type Loss struct {
	// Resignations are the leaderships that the session had given up, and holds again.
	Resignations []*logpb.Leadership
	// Lapses are those of Resignations that it had given up for lack of renewals.
	Lapses []*logpb.Leadership
	// Elections is true if it lacks a leadership that it had. Its next view tells its member so.
	Elections bool
	// Fatal is true if its member cannot go on with the session: it would not repeat what is missing, or not hear of it.
	Fatal bool
}

// LossOf compares a session with the same one in the registry that had the lost entries.
func (g *Registry) LossOf(id core.SessionID, had *Registry) (loss Loss) {
	is, was := g.sessions[id], had.sessions[id]
	sameWish := func(a, b *logpb.Stand) bool {
		return core.SameSelector(a.Selector, b.Selector) && a.Priority == b.Priority && a.Reports == b.Reports && a.Lock == b.Lock
	}
	if is == nil || was == nil || !slices.EqualFunc(is.Stands, was.Stands, sameWish) ||
		!slices.Equal(core.SortedKeys(is.resting), core.SortedKeys(was.resting)) {
		return Loss{Fatal: true}
	}
	kept := 0
	for _, name := range core.SortedKeys(is.leads) {
		switch sc, before := is.leads[name], was.leads[name]; {
		case before != nil && before.Fence == sc.Fence:
			kept++
			loss.Fatal = loss.Fatal || sc.Opening != before.Opening || !proto.Equal(sc.Ask, before.Ask) || running(g.jobs.get(name)) != running(had.jobs.get(name))
		case g.JumpedOver(sc.Fence):
			loss.Resignations = append(loss.Resignations, &logpb.Leadership{Scope: name, Fence: sc.Fence})
		}
	}
	if len(loss.Resignations) > 0 && g.follows(reportedLapses) {
		loss.Lapses = had.lapsedAmong(loss.Resignations)
	}
	if loss.Elections = kept < len(was.leads); loss.Elections {
		view, _ := g.View(id, 0)
		loss.Fatal = loss.Fatal || view.More || is.Anew <= g.state.JumpedTo // the jump has not caused a full view
	}
	return loss
}
