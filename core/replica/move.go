package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// The registrar moves scopes in three steps: the registry plans moves, the registrar asks their
// leaders for a few at a time, and it insists when a leader's time is over.

const (
	// A drain cannot move a scope while nobody else can lead it. The registrar looks for such
	// scopes every drainEvery, and asks for at most drainMoves of them at a time.
	drainEvery = time.Second
	drainMoves = 64
	// assignEvery is how often the registrar looks for unmet assignments whose handovers can start.
	assignEvery = 250 * time.Millisecond
	// insistEvery is how often the registrar looks for leaders whose time to let go is over.
	insistEvery = 100 * time.Millisecond
)

// sweep looks at all scopes for moves, some scopes at a time.
type sweep struct {
	at     core.Time // of the next look
	next   int       // where it goes on; 0: it begins anew
	began  uint64    // the revision at which it began
	idleAt uint64    // the revision at which there was nothing to move
	timed  bool      // when it began, a scope was held back only for a time
}

// look returns what plan finds, if a look is due. It stays with some scopes until none of them is
// to move. Once it has seen all without a move, it plans again only when the registry has changed
// or a wait may have ended.
func (r *Replica) look(s *sweep, every time.Duration, plan func(from int, wallNs int64) ([]*logpb.Transfer, int)) []*logpb.Transfer {
	if r.env.Now < s.at {
		return nil
	}
	s.at = r.env.Now.Add(every)
	revision := r.env.Registry.Revision()
	if s.idleAt == revision && !s.timed || r.doubtsClock() {
		return nil
	}
	if s.next == 0 {
		s.began, s.idleAt, s.timed = revision, 0, r.env.Registry.AnyHoldEnds(r.env.Wall) || r.env.Registry.AnySettling(r.env.Wall)
	}
	moves, next := plan(s.next, r.env.Wall)
	if len(moves) > 0 {
		return moves
	}
	if s.next = next; next == 0 {
		s.idleAt = s.began
	} else {
		s.at = r.env.Now.Add(every / 16)
	}
	return nil
}

// rebalance starts one round of the planned moves. It waits for a long queue, because the loads say nothing until those
// shards have leaders.
func (r *Replica) rebalance() {
	if s := &r.duties.balance; r.duties.queue.long && r.env.Now >= s.at {
		s.at = r.env.Now.Add(r.env.Config.RebalanceInterval)
	}
	moves := r.look(&r.duties.balance, r.env.Config.RebalanceInterval, r.env.Registry.PlanMovesAt)
	for _, m := range r.env.Registry.NextStep(moves, placement.MovesPerRound(len(moves)), r.env.Wall) {
		r.initiate(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: m}})
	}
}

// continueDrains continues the drains, in the name of whoever requested them. Only lifting the
// cordon ends a drain.
func (r *Replica) continueDrains() {
	s, g := &r.duties.drains, r.env.Registry
	if !g.AnyDraining() {
		s.at = core.Never
		return
	}
	moves := r.look(s, drainEvery, g.PlanDrainsAt)
	if len(moves) >= drainMoves {
		moves, s.at = moves[:drainMoves], r.env.Now.Add(drainEvery/10)
	}
	for _, m := range moves {
		c := r.initiate(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: m}})
		token, _ := g.Token(m.Scope)
		if actor, why, ok := g.DrainRequester(token.Session); ok {
			c.Actor, c.Why = actor, why
		}
	}
}

// followAssignments starts the handovers that unmet assignments need.
func (r *Replica) followAssignments() {
	s, g := &r.duties.assignments, r.env.Registry
	if g.UnmetAssignments() == 0 {
		s.at = core.Never
		return
	}
	var scopes []string
	for _, m := range r.look(s, assignEvery, g.PlanAssignmentsAt) {
		scopes = append(scopes, m.Scope)
	}
	if len(scopes) > 0 {
		r.initiate(&logpb.Command{Kind: &logpb.Command_FollowAssignments{FollowAssignments: &logpb.FollowAssignments{Scopes: scopes}}})
	}
}

// followReports has unmet assignments looked at soon after a worker has opened shards, which admits more.
func (r *Replica) followReports(commands []*logpb.Command) {
	reports := func(c *logpb.Command) bool { return len(c.GetResign().GetOpened()) > 0 }
	if r.env.TermOpen && r.env.Registry.UnmetAssignments() > 0 && slices.ContainsFunc(commands, reports) {
		r.duties.assignments.at = min(r.duties.assignments.at, r.env.Now.Add(electPause))
	}
}

// insist tells leaders to let go at once whose time for it is over.
func (r *Replica) insist() {
	d, g := &r.duties, r.env.Registry
	if r.env.Now < d.insistAt {
		return
	}
	if d.insistAt = core.Never; g.AnyTimed() {
		d.insistAt = r.env.Now.Add(insistEvery)
	}
	if late := g.Overdue(r.env.Wall, core.MaxScopesPerCmd); len(late) > 0 && !r.doubtsClock() {
		r.initiate(&logpb.Command{Kind: &logpb.Command_Insist{Insist: &logpb.Insist{Leaderships: late}}})
	}
}

// scheduleDrains schedules a look at the drains, at unmet assignments, and at those who have a time to let go,
// if there are any.
func (r *Replica) scheduleDrains() {
	if r.env.TermOpen && r.env.Registry.AnyTimed() {
		r.duties.insistAt = min(r.duties.insistAt, r.env.Now.Add(insistEvery))
	}
	if r.env.TermOpen && r.env.Registry.UnmetAssignments() > 0 {
		r.duties.assignments.at = min(r.duties.assignments.at, r.env.Now.Add(assignEvery))
	}
	if r.env.TermOpen && r.env.Registry.AnyDraining() {
		r.duties.drains.at = min(r.duties.drains.at, r.env.Now.Add(drainEvery))
	}
}
