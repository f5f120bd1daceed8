package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// isAssignee reports whether a session is, or belongs to, the process or member to which a scope is assigned.
func isAssignee(x *logpb.Session, a *logpb.Assigned) bool {
	return a != nil && addressed(x, a.MemberId, a.Process)
}

// target is the assignee of a [logpb.Assignment] or of a [logpb.Assigned]. It is empty if there is none.
func target(a interface {
	GetMemberId() string
	GetProcess() string
}) string {
	return core.ProcessID(a.GetMemberId(), a.GetProcess())
}

// unmet reports whether a scope has an assignment, and another leader or none.
func (s *State) unmet(sc *logpb.Scope) bool {
	return sc.GetAssigned() != nil && !isAssignee(s.leader(sc), sc.Assigned)
}

// reserved reports whether an assignment keeps the rebalancer away from a scope.
func (s *State) reserved(sc *logpb.Scope) bool {
	return sc.Assigned != nil && slices.ContainsFunc(s.Sessions, func(x *logpb.Session) bool { return isAssignee(x, sc.Assigned) })
}

// busy reports whether a session prepares for so many scopes that an assigned one must wait.
func (s *State) busy(x *logpb.Session) bool {
	return len(s.scopesWhere(func(sc *logpb.Scope) bool { return sc.Ask.GetPreparing() == x.Id })) >= core.MaxAssignedPrepares
}

// leads reports whether a coordinator's token is the current one of its scope.
func (s *State) leads(by *logpb.Coordinator) bool {
	sc := s.scope(by.Scope)
	return s.session(sc.GetLeader()) != nil && sc.Fence == by.Fence && (by.MemberId == "" || by.MemberId == s.leader(sc).MemberId)
}

func (s *Step) assign(c *logpb.Assign) {
	b := s.Before
	stale := c.Coordinator != nil && !b.leads(c.Coordinator)
	if stale && s.code() != core.CodeStale {
		s.Fail(check.NoStaleAssignmentProperty, c.Coordinator.Scope, "the stale call {%v} was answered %q", s.command, s.result.Code)
	}
	reasons := []refusal{{stale, core.CodeStale}}
	for _, a := range c.Assignments {
		if had := b.scope(a.Scope); a.MemberId != "" {
			reasons = append(reasons, refusal{had == nil, core.CodeNotFound}, refusal{retiring(had), core.CodeRetiring})
		}
	}
	if !s.accepted("", reasons...) {
		return
	}
	var changed, unmet uint32
	for _, a := range c.Assignments {
		had, sc := b.scope(a.Scope), s.After.scope(a.Scope)
		if s.checkAssigned(c, a, had, sc) {
			changed++
		}
		if s.After.unmet(sc) {
			unmet++
		}
	}
	s.want(s.result.Changed == changed && s.result.Unmet == unmet, "",
		"should have counted %d changed and %d unmet assignments", changed, unmet)
}

// checkAssigned checks one scope of an accepted call, and reports whether its assignment had to change.
func (s *Step) checkAssigned(c *logpb.Assign, a *logpb.Assignment, had, sc *logpb.Scope) (changes bool) {
	id, was := a.Scope, had.GetAssigned()
	changes = target(a) != target(was) || was != nil && !sameLimit(was.WithinNs, c.WithinNs)
	s.want(changes == (s.recorded(id, core.EventAssigned) == 1), id, "must record the assignment of %s if and only if it changes", id)
	if had == nil {
		return changes
	}
	s.want(had.Leader == 0 || sc.Leader == had.Leader, id, "took %s from its leader without a handover", id)
	s.want(sc.OnDemand == had.OnDemand || sc.Term != had.Term, id, "made %s permanent, so it can no longer be idle", id)
	if reason := had.Ask.GetReason(); had.Ask != nil && reason != core.AskAssign && reason != core.AskRebalance {
		s.want(same(had.Ask, sc.Ask), id, "changed an operator's handover of %s", id)
	}
	switch now := sc.Assigned; {
	case !changes:
		s.want(same(was, now), id, "changed an assignment that it only repeats")
	case now != nil:
		s.want(now.Coordinator.GetFence() == c.Coordinator.Fence && sameLimit(now.WithinNs, c.WithinNs), id, "left {%v}", sc)
		s.want(!s.owesAssignee(sc) || s.After.isShard(sc) && s.freesRoom() || s.relievesAssignee(sc), id, "did not start the handover of %s", id)
	}
	return changes
}

// relievesAssignee reports whether the entry ends a preparation of a scope's assignee, which may have been busy until then.
func (s *Step) relievesAssignee(sc *logpb.Scope) bool {
	return slices.ContainsFunc(s.Before.Scopes, func(had *logpb.Scope) bool {
		x := s.Before.session(had.Ask.GetPreparing())
		return x != nil && isAssignee(x, sc.Assigned) && s.After.scope(had.Spec.Id).GetAsk().GetPreparing() != x.Id
	})
}

func sameLimit(a, b *int64) bool { return (a == nil) == (b == nil) && (a == nil || *a == *b) }

// applied lists the commands of the entry that were accepted and were no retries.
func (s *Step) applied() (commands []*logpb.Command) {
	for i, c := range s.Outcome.Commands {
		retry := slices.ContainsFunc(s.Before.Replies, func(r *logpb.Reply) bool { return r.RequestId == c.RequestId }) ||
			slices.ContainsFunc(s.Outcome.Commands[:i], func(o *logpb.Command) bool { return o.RequestId == c.RequestId })
		if !retry && s.Outcome.Results[i].Code == "" {
			commands = append(commands, c)
		}
	}
	return commands
}

// calledFor returns the latest assignee that the entry's calls name for each scope.
func (s *Step) calledFor() map[string]string {
	if !s.any(func(c *logpb.Command) bool { return c.GetAssign() != nil }) {
		return nil
	}
	targets := map[string]string{}
	for _, c := range s.applied() {
		for _, a := range c.GetAssign().GetAssignments() {
			targets[a.Scope] = target(a)
		}
	}
	return targets
}

// checkAssignmentsKept checks that each scope has the assignment that was made last, and that no handover works against it.
func (s *Step) checkAssignmentsKept() {
	called := s.calledFor()
	for _, sc := range s.After.Scopes {
		id, had := sc.Spec.Id, s.Before.scope(sc.Spec.Id)
		want, named := called[id]
		if same(had, sc) && !named || retiring(sc) || s.recorded(id, core.EventScopeRetired) > 0 {
			continue
		}
		if !named {
			want = target(had.GetAssigned())
		}
		if got := target(sc.Assigned); got != want {
			s.Fail(check.KeptAssignmentProperty, id, "at revision %d, %s is assigned to %q instead of %q; the entry holds %v",
				s.After.Revision, id, got, want, s.Outcome.Commands)
		}
		s.checkAskServes(had, sc)
	}
}

// checkAskServes checks the pending handover of a scope against its assignment.
func (s *Step) checkAskServes(had, sc *logpb.Scope) {
	a, id, ask := s.After, sc.Spec.Id, sc.Ask
	fresh := had.GetAsk() == nil || had.Fence != sc.Fence
	if ask == nil || !fresh && (ask.Final || s.exitsFor(a, sc)) { // it can no longer be withdrawn
		return
	}
	to := a.session(ask.ToSession)
	// A move that began while the assignee was absent goes on when that returns.
	moves := ask.Reason == core.AskRebalance && sc.Assigned != nil &&
		len(s.Outcome.Commands) == 1 && a.reserved(sc) && (fresh || !same(had.Assigned, sc.Assigned))
	astray := ask.Reason == core.AskAssign &&
		(!a.unmet(sc) || ask.ToMember != sc.Assigned.MemberId || to != nil && !isAssignee(to, sc.Assigned))
	if (moves || astray) && len(s.Outcome.Commands) == 1 || moves && !ask.Final && !s.exitsFor(a, sc) {
		s.Fail(check.KeptAssignmentProperty, id, "at revision %d, %s is assigned to %q, and its leader is asked {%v}",
			a.Revision, id, target(sc.Assigned), ask)
	}
	if fresh && ask.Reason == core.AskAssign && len(s.Outcome.Commands) == 1 {
		s.sound(to != nil && a.eligible(to, sc) && !to.Noted, id, "%s is to go to a session that cannot lead it: {%v}", id, ask)
		// A shard for which a process campaigns by its id ignores the steps, and may come later in the same command.
		exempt := a.countShards(func(o *logpb.Scope) bool {
			return !a.pooled(o) && receiver(o) == ask.ToSession && receiver(s.Before.scope(o.Spec.Id)) != ask.ToSession
		})
		if to != nil && s.beyondStep(to, sc) > exempt {
			s.Fail(check.StepsProperty, id, "revision %d assigns more shards to the new session %d than it has served", a.Revision, to.Id)
		}
		s.sound(ask.Final || (ask.Preparing != 0) == to.GetPrepares(), id, "%s must wait for its assignee if and only if that prepares", id)
		s.sound(!a.runProtects(id) && !held(sc.Hold.GetRebalanceAfter(), s.WallNs), id,
			"an assignment disturbs a job or an operator's hold on %s", id)
	}
}

// checkAssigneeFollows checks that an assignment's handover ends at the assignee, if that can lead.
func (s *Step) checkAssigneeFollows(had, sc *logpb.Scope) {
	if had.Ask.GetReason() != core.AskAssign || s.After.Forming || !s.After.unmet(sc) {
		return
	}
	for _, x := range s.After.Sessions {
		able := x.Id != had.Leader && !x.Noted && s.canTake(x, sc)
		if able && s.promised(had.Ask, x) && isAssignee(x, sc.Assigned) {
			s.Fail(check.KeptAssignmentProperty, sc.Spec.Id, "%s was handed over for session %d, and session %d got it", sc.Spec.Id, x.Id, sc.Leader)
		}
	}
}
