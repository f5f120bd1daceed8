package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// checkRequestKept checks that the request to a leader that stays is made, amended or withdrawn only by a command that may
// do that. The entry may hold several commands.
func (s *Step) checkRequestKept(had, sc *logpb.Scope) {
	id, was, ask, leader := sc.Spec.Id, had.Ask, sc.Ask, s.Before.leader(had)
	var requests, cancels bool
	for _, c := range s.Outcome.Commands {
		transfers, cordons := c.GetTransfer().GetScope() == id, c.GetCordon() != nil && inGroup(leader, c.GetCordon())
		assigns := slices.ContainsFunc(c.GetAssign().GetAssignments(), func(a *logpb.Assignment) bool { return a.Scope == id })
		parks := slices.Contains(c.GetCordonScopes().GetScopes(), id)
		requests = requests || parks || transfers || cordons || assigns ||
			slices.Contains(c.GetRetireScopes().GetScopes(), id) || slices.Contains(c.GetFollowAssignments().GetScopes(), id)
		cancels = cancels || parks || assigns || c.GetCancelTransfer().GetScope() == id ||
			transfers && c.GetTransfer().ToMember == leader.GetMemberId() || cordons && !c.GetCordon().Cordoned
	}
	want := func(holds bool, p check.Property, what string) {
		if !holds {
			s.Fail(p, id, "revision %d %s: the request for %s was {%v}, and is {%v}; the entry holds %v",
				s.After.Revision, what, id, was, ask, s.Outcome.Commands)
		}
	}
	switch {
	case was == nil:
		want(ask == nil || ask.Reason == core.AskDrain || ask.Reason == core.AskShutdown && sc.Leaving || requests, check.KeptRequestProperty, "asks a leader without a request")
	case was.Preparing != 0: // a successor that fails to prepare may end the request
	case was.Final:
		want(ask.GetFinal(), check.KeptRequestProperty, "takes an eviction back")
	case ask == nil:
		want(cancels, check.KeptRequestProperty, "drops a request that nobody cancelled")
	case ask.Final:
		want(requests || was.UntilNs != 0 && was.UntilNs <= s.WallNs, check.KeptRequestProperty, "evicts a leader before its deadline")
	case !cancels:
		want(was.UntilNs == 0 || ask.UntilNs != 0 && ask.UntilNs <= was.UntilNs, check.OrderlyHandOverProperty, "extends a deadline")
	}
	if !cancels && was.GetToMember() != "" && ask != nil && (ask.Reason == was.Reason || !sc.Leaving) && ask.SinceNs == was.SinceNs {
		want(ask.ToMember != "" || retiring(sc), check.OrderlyHandOverProperty, "forgets the successor")
	}
}

// promised reports whether a request has chosen a session, and has not ended its preparation early.
func (s *Step) promised(ask *logpb.Ask, x *logpb.Session) bool {
	return x.Id == ask.ToSession && (!s.Before.session(x.Id).GetUnprepared() || ask.Preparing == 0 && !ask.Final)
}

// preferable reports whether the placement policy has no reason to skip a session for a scope that was resigned.
func (s *Step) preferable(x *logpb.Session, sc *logpb.Scope) bool {
	return s.healthyAt(s.After, x, sc) && (!s.After.pooled(sc) || !x.Resumed || s.age(x) >= core.ColdStart)
}

// checkHandedOver checks who follows a leader that has resigned on request. That is the named member if it is responsive,
// or else another responsive session. The former leader comes next, and unresponsive sessions come last.
func (s *Step) checkHandedOver(had, sc *logpb.Scope) {
	ask, winner := had.Ask, s.After.leader(sc)
	if ask == nil || winner == nil || had.Lease != nil {
		return
	}
	mayCallOff := had.Spec.Placement != nil && ask.Reason == core.AskRebalance // checkBasis checks these
	for _, x := range s.After.Sessions {
		if x.Noted || !s.canTake(x, sc) {
			continue
		}
		named := x.MemberId == ask.ToMember && x.Id != had.Leader && ask.Reason != core.AskAssign // checkAssigneeFollows checks those
		passedOver := winner.MemberId != ask.ToMember && (named || winner.Id == had.Leader && x != winner)
		// A restart of the named process waits for its earlier session to end, like any other.
		restart := ask.ToSession != 0 && x.Id != ask.ToSession && s.After.pooled(sc) && s.After.hasPredecessor(x)
		chosen := named && (ask.Named && !restart || s.promised(ask, x)) || ask.Reason == core.AskTransfer && winner.Id == had.Leader
		if winner.Noted || passedOver && !mayCallOff && (chosen || s.preferable(x, sc)) {
			s.Fail(check.OrderlyHandOverProperty, sc.Spec.Id, "revision %d answers the request {%v} for %s with session %d, although %d is responsive",
				s.After.Revision, ask, sc.Spec.Id, winner.Id, x.Id)
		}
	}
}
