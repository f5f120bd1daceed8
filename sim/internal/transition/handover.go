package transition

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// canFollow reports whether a session could take a scope over from its leader before the entry.
func (s *Step) canFollow(x *logpb.Session, sc *logpb.Scope) bool {
	b := s.Before
	return b.eligible(x, sc) && s.hasRoom(b, x, sc) && !slices.Contains(sc.Ask.GetLate(), x.Id)
}

// canReceive reports whether a transfer may name a member, or one of its processes.
func (s *Step) canReceive(member, process string, sc *logpb.Scope) bool {
	b := s.Before
	if process == "" && sc.Lease.GetElector() && (member == sc.Lease.Holder.MemberId || !b.barred(member) && waits(sc, member)) {
		return true
	}
	return slices.ContainsFunc(b.Sessions, func(x *logpb.Session) bool {
		_, stands := priority(x, sc)
		if process != "" && x.Id == sc.Leader && addressed(x, member, process) {
			return !b.excluded(x) && s.canReceive(member, "", sc)
		}
		return addressed(x, member, process) && (process == "" || !x.Noted) && (s.canFollow(x, sc) || x.Id == sc.Leader && stands && !b.excluded(x))
	})
}

// uncancellable reports whether the handover of a led scope can no longer be cancelled.
func (s *Step) uncancellable(sc *logpb.Scope) bool {
	return sc.Ask.GetFinal() || sc.Ask != nil && (s.Before.drained(s.Before.leader(sc)) || s.exiting(sc))
}

func (s *Step) exiting(sc *logpb.Scope) bool { return s.exitsFor(s.Before, sc) }

// exitsFor reports whether the leader of a scope exits because of its pending handover.
func (s *Step) exitsFor(at *State, sc *logpb.Scope) bool {
	return sc.Leaving || sc.Ask.Preparing == 0 && at.leader(sc).Labels[registry.ExitsOnHandoverLabel] == "true"
}

func (s *Step) transfer(c *logpb.Transfer) {
	b, id := s.Before, c.Scope
	had, sc := b.scope(id), s.After.scope(id)
	if had == nil || retiring(had) {
		stale := c.Fence != 0 && c.Fence != had.GetFence()
		if s.accepted(id, refusal{had == nil, core.CodeNotFound}, refusal{c.WithinNs == nil, core.CodeRetiring}, refusal{stale, core.CodeConflict}) {
			s.checkDeadline(had, sc, c.WithinNs)
		}
		return
	}
	if b.parked(had) {
		if s.accepted(id, refusal{c.WithinNs == nil || had.Leader == 0 || c.Fence != 0 && c.Fence != had.Fence, core.CodeConflict}) {
			s.checkDeadline(had, sc, c.WithinNs)
		}
		return
	}
	impossible := had.Leader == 0 || b.orphaned(had) || c.Fence != 0 && c.Fence != had.Fence || c.ToMember != "" && !s.canReceive(c.ToMember, c.ToProcess, had)
	if !impossible && addressed(b.leader(had), c.ToMember, c.ToProcess) && (c.ToProcess == "" || !b.excluded(b.leader(had))) {
		s.transferToLeader(c, had, sc)
		return
	}
	outdated := c.Reason == core.AskDrain && (had.Ask != nil || !b.drained(b.leader(had)) || s.drainLacksRoom(had)) ||
		c.Reason == core.AskRebalance && (had.Ask != nil && had.Ask.Reason != core.AskRebalance || b.runProtects(id) || b.reserved(had) || b.refusesToMoveLoad(had))
	if s.accepted(id, refusal{impossible || outdated || s.stepIsFull(c, had), core.CodeConflict}) {
		s.checkAsked(c, had, sc)
	}
}

// stepIsFull reports whether a planned move must be refused for a new worker, or has been for another that is not healthy.
func (s *Step) stepIsFull(c *logpb.Transfer, sc *logpb.Scope) bool {
	x := s.Before.session(c.ToSession)
	if !c.InStep || x == nil || !s.Before.pooled(sc) {
		return false
	}
	h := s.holdingAt(s.Before, x, sc)
	return hadFirstStep(x, sc, h) || s.code() != "" && !s.healthy(x, sc, h)
}

func (s *Step) transferToLeader(c *logpb.Transfer, had, sc *logpb.Scope) {
	if c.ToSession != 0 || c.Reason != core.AskTransfer {
		return
	}
	if s.accepted(c.Scope, refusal{s.uncancellable(had), core.CodeConflict}) {
		s.want(sc.Ask == nil && held(sc.Hold.GetRebalanceAfter(), s.WallNs), c.Scope, "did not keep the scope with its leader")
	}
}

// held reports whether a hold that ends at a time in Unix seconds is in force.
func held(until uint64, wallNs int64) bool { return uint64(wallNs/1e9) < until }

// checkAsked checks the pending handover after an accepted transfer.
func (s *Step) checkAsked(c *logpb.Transfer, had, sc *logpb.Scope) {
	ask := sc.GetAsk()
	if ask == nil || sc.Fence != had.Fence || s.result.Fence != had.Fence {
		s.want(false, c.Scope, "did not ask the leader")
		return
	}
	s.want(ask.Reason == c.Reason && (c.ToMember == "" || ask.ToMember == c.ToMember), c.Scope, "left the request {%v}", ask)
	s.want(c.ToProcess == "" || addressed(s.After.session(ask.ToSession), c.ToMember, c.ToProcess), c.Scope, "did not name the process: {%v}", ask)
	s.checkDeadline(had, sc, c.WithinNs)
	if had.Ask != nil {
		return
	}
	to := s.Before.session(ask.ToSession)
	keepsRoom := s.Before.capacity(to, had) > 0 || c.Reason == core.AskDrain && s.Before.pooled(had) && slices.ContainsFunc(s.Before.Sessions, reportsAny)
	s.want(ask.CorrelationId == s.command.CorrelationId && ask.Actor == s.command.Actor && ask.Why == s.command.Why &&
		(c.ToProcess != "" || ask.ToSession == c.ToSession || keepsRoom) && ask.SinceNs == s.WallNs &&
		ask.Named == (c.Reason == core.AskTransfer && c.ToMember != ""), c.Scope, "made the request {%v}", ask)
	if ids := s.Before.sessionsOf(c.ToMember); len(ids) == 1 && !ask.Final {
		x := s.Before.session(uint64(ids[0]))
		s.want(ask.Preparing == x.Id == x.Prepares, c.Scope, "must wait for the successor if and only if that prepares: {%v}", ask)
	}
	if c.ToMember == "" && !ask.Final {
		s.checkPreparer(had, ask)
	}
}

// checkPreparer checks that a handover without a named successor waits for a session that can follow, if all of them prepare.
func (s *Step) checkPreparer(had *logpb.Scope, ask *logpb.Ask) {
	b, some, all := s.Before, false, true
	strangers := s.heirs(b, had)
	for _, x := range b.Sessions {
		follows := (b.relieves(x, had) || len(strangers) == 0 && x.Id != had.Leader) && s.canFollow(x, had)
		some, all = some || follows && !x.Noted, all && (!follows || x.Prepares)
		s.want(follows || x.Id != ask.Preparing, had.Spec.Id, "waits for session %d, which cannot follow", x.Id)
	}
	s.want(!some || !all || b.Forming || had.Lease != nil || ask.Preparing != 0, had.Spec.Id, "does not let the successor prepare: {%v}", ask)
	s.want(ask.Preparing == 0 || ask.UntilNs == s.WallNs+b.timeToPrepare(b.session(ask.Preparing), had), had.Spec.Id, "gives the successor another time: {%v}", ask)
}

// checkPrepared checks the handovers that wait for the session of a command that only reports on its preparations.
func (s *Step) checkPrepared(c *logpb.Resign) {
	for _, had := range s.Before.Scopes {
		id := had.Spec.Id
		if had.Ask.GetPreparing() != c.Session || !slices.Contains(c.Ready, id) {
			continue
		}
		x, ask := s.Before.session(c.Session), s.After.scope(id).GetAsk()
		if slices.Contains(c.Rests, id) {
			s.checkPassedOver(had)
		} else if s.calledOff(had, x) {
			s.want(ask == nil || had.Leaving, id, "goes on with a move to a zone that is not stable: {%v}", ask)
		} else if had.Ask.Reason == core.AskRebalance && s.Before.protectsLoad(had) {
			s.want(ask == nil || had.Leaving, id, "goes on with a move that would interrupt a load: {%v}", ask)
		} else if s.canFollow(x, had) && s.hasRoom(s.After, x, had) {
			s.want(ask != nil && ask.Preparing == 0 && ask.ToMember == x.MemberId && ask.ToSession == x.Id && ask.SinceNs == s.WallNs &&
				(ask.WithinNs == nil || ask.Final || ask.UntilNs == s.WallNs+*ask.WithinNs), id, "did not ask the leader from now on: {%v}", ask)
		}
	}
}

// checkPassedOver checks a handover whose successor failed to prepare, or took too long.
func (s *Step) checkPassedOver(had *logpb.Scope) {
	id, sc := had.Spec.Id, s.After.scope(had.Spec.Id)
	if had.Leaving && had.Ask.Reason != core.AskShutdown { // the shutdown begins a handover of its own
		return
	}
	s.want(sc.GetAsk().GetPreparing() != had.Ask.Preparing, id, "still waits for a successor that did not prepare for %s", id)
	s.want(sc.GetAsk().GetReason() != core.AskRebalance, id, "rebalances %s to another successor than was planned", id)
	s.want(sc.GetAsk() != nil || held(sc.GetHold().GetRetryAfter(), s.WallNs), id, "lets the failed handover of %s be retried at once", id)
}

// checkDeadline checks that a leader has at most the time that a command allows, and at least the time that it had
// before or was given now.
func (s *Step) checkDeadline(had, sc *logpb.Scope, within *int64) {
	id, ask := had.Spec.Id, sc.GetAsk()
	if within == nil {
		within = s.After.drainWithin(s.Before.leader(had))
	}
	switch {
	case ask == nil:
	case had.Ask.GetFinal() || within != nil && *within == 0:
		s.want(ask.Final, id, "did not tell the leader to release %s at once", id)
	case within == nil:
		s.want(!ask.Final && (had.Ask.GetUntilNs() != 0 || ask.Preparing != 0 || ask.UntilNs == 0), id, "set a deadline: {%v}", ask)
	case ask.Preparing != 0:
		s.want(ask.WithinNs != nil && *ask.WithinNs <= *within, id, "did not limit the leader's time: {%v}", ask)
	case had.Ask.GetPreparing() == 0:
		due := s.WallNs + *within
		if before := had.Ask.GetUntilNs(); before != 0 {
			due = min(due, before)
		}
		s.want(!ask.Final && ask.UntilNs == due, id, "should have left the deadline %d: {%v}", due, ask)
	}
}

func (s *Step) cancel(c *logpb.CancelTransfer) {
	had, sc := s.Before.scope(c.Scope), s.After.scope(c.Scope)
	if !s.accepted(c.Scope, refusal{had == nil, core.CodeNotFound}, refusal{retiring(had), core.CodeRetiring},
		refusal{had.GetAsk() == nil || s.Before.parked(had) || s.uncancellable(had), core.CodeConflict}) {
		return
	}
	s.want(sc.GetAsk() == nil && sc.GetFence() == had.Fence, c.Scope, "did not cancel the handover")
	s.want(held(sc.GetHold().GetRebalanceAfter(), s.WallNs), c.Scope, "lets rebalancing undo it at once")
}

func (s *Step) cordon(c *logpb.Cordon) {
	b, a := s.Before, s.After
	if whole := c.Process == "" && c.Label == ""; whole && !s.cordonMember(c) || !whole && !s.cordonGroup(c) {
		return
	}
	for _, had := range b.Scopes {
		switch sc := a.scope(had.Spec.Id); {
		case had.Leader == 0, b.orphaned(had), had.Leaving && had.Ask.GetReason() != core.AskShutdown:
		case !inGroup(b.leader(had), c) || c.Cordoned && !c.Drain:
			s.want(same(s.afterCordon(had.Ask), sc.GetAsk()), had.Spec.Id, "changed the handover of %s", had.Spec.Id)
		case c.Drain:
			s.checkDrained(had, sc, c.WithinNs)
		default:
			ends := had.Ask.GetReason() == core.AskDrain && !had.Ask.Final && !s.exiting(had) && !a.drained(b.leader(had))
			s.want(ends && sc.GetAsk() == nil || !ends && same(had.Ask, sc.GetAsk()), had.Spec.Id, "left the request {%v}", sc.GetAsk())
		}
	}
}

// afterCordon returns what a cordon leaves of a request. A successor that it excludes has only the default time left to prepare.
func (s *Step) afterCordon(ask *logpb.Ask) *logpb.Ask {
	x := s.Before.session(ask.GetPreparing())
	if x == nil || s.Before.excluded(x) || !s.After.excluded(x) {
		return ask
	}
	ask = proto.CloneOf(ask)
	ask.UntilNs = min(ask.UntilNs, s.WallNs+int64(core.MaxPrepare))
	return ask
}

func (s *Step) cordonMember(c *logpb.Cordon) (accepted bool) {
	b, a, member := s.Before, s.After, c.MemberId
	if !s.accepted("") {
		return false
	}
	s.want(a.Cordoned[member] == c.Cordoned && a.Draining[member] == (c.Drain || c.Cordoned && b.Draining[member]), "", "did not take effect")
	if ns, timed := a.DrainWithinNs[member]; c.WithinNs != nil {
		s.want(timed && ns == *c.WithinNs, "", "did not record its deadline")
	}
	return true
}

// checkDrained checks that a drain asks for a scope if and only if a responsive session without a cordon can lead it.
func (s *Step) checkDrained(had, sc *logpb.Scope, within *int64) {
	b, id := s.Before, had.Spec.Id
	if had.Ask == nil && !had.Lease.GetElector() {
		movable := !b.Forming && slices.ContainsFunc(b.Sessions, func(x *logpb.Session) bool {
			return !s.After.excluded(x) && !x.Noted && s.canFollow(x, had)
		})
		asked := sc.GetAsk().GetReason() == core.AskDrain
		if asked && !movable && within != nil && *within == 0 { // such a drain ends the preparations, which frees their room
			movable = len(s.heirs(s.After, sc)) > 0
		}
		s.want(movable == asked || movable && s.drainMayWait(sc), id, "must ask for %s if and only if it can move", id)
	}
	if had.Ask != nil {
		s.want(sc.GetAsk().GetReason() == had.Ask.Reason, id, "replaced the request for %s", id)
	}
	overdue := had.Ask.GetUntilNs() != 0 && had.Ask.UntilNs <= s.WallNs // the registrar is about to make it final
	if had.Ask == nil {
		s.checkDeadline(had, sc, nil) // the shortest limit of all drains applies
	} else if within != nil && !overdue {
		s.checkDeadline(had, sc, within)
	}
}

func (s *Step) insist(c *logpb.Insist) {
	for _, had := range s.Before.Scopes {
		id, ask := had.Spec.Id, s.After.scope(had.Spec.Id).GetAsk()
		named := slices.ContainsFunc(c.Leaderships, func(l *logpb.Leadership) bool { return l.Scope == id && l.Fence == had.Fence })
		switch until := had.Ask.GetUntilNs(); {
		case had.Leaving && had.Ask == nil:
		case !named || until == 0 || until > s.WallNs || had.Ask.Final:
			s.want(same(had.Ask, ask), id, "changed the handover of %s, which is not overdue", id)
		case had.Ask.Preparing == 0:
			s.want(ask.GetFinal(), id, "did not enforce the deadline for %s", id)
		default:
			s.checkPassedOver(had)
		}
	}
}

func (s *Step) resign(c *logpb.Resign) {
	b, led := s.Before, false
	for _, had := range b.Scopes {
		id, sc := had.Spec.Id, s.After.scope(had.Spec.Id)
		named := slices.ContainsFunc(c.GivenUp, func(l *logpb.Leadership) bool { return l.Scope == id && l.Fence == had.Fence })
		given := named && had.Leader == c.Session && !b.orphaned(had)
		ended := sc.GetLeader() == 0 || sc.Fence != had.Fence
		s.want(had.Leader == 0 || ended == given, id, "must end exactly the leaderships that it names, but was wrong about %s", id)
		if led = led || given; given && len(c.Rests)+len(c.Ready) == 0 {
			s.checkSuccessor(had, sc)
		}
	}
	if len(c.Finished) == 0 && len(c.Rests)+len(c.Ready)+len(c.Opened) == 0 {
		s.accepted("", refusal{!led, core.CodeNotLeader})
	}
	if b.session(c.Session) != nil {
		s.checkRests(c.Session, c.Rests, c.Ready)
		if len(c.GivenUp) == 0 {
			s.checkPrepared(c)
		}
	}
}

// checkSuccessor checks a scope whose leader has resigned.
func (s *Step) checkSuccessor(had, sc *logpb.Scope) {
	id := had.Spec.Id
	s.want(retiring(had) == (sc == nil), id, "must remove %s if and only if it was being retired", id)
	if sc.GetLeader() == 0 {
		return
	}
	s.checkAssigneeFollows(had, sc)
	s.checkHandedOver(had, sc)
	if had.Ask.GetReason() == core.AskTransfer {
		s.want(held(sc.Hold.GetRebalanceAfter(), s.WallNs), id, "lets rebalancing undo the transfer of %s at once", id)
	}
	former := s.Before.leader(had)
	// A leader can be above its capacity with shards that it won under an earlier protocol.
	most := s.Before.capacity(former, had)
	over := most > 0 && s.Before.countShards(func(o *logpb.Scope) bool { return occupies(o, former) }) > most
	if had.Ask == nil && held(had.Hold.GetReelectBefore(), s.WallNs) && !former.Noted && s.Before.eligible(former, had) && !over {
		s.want(sc.Leader == former.Id, id, "moved %s although its handover was cancelled", id)
	}
}
