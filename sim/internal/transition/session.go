package transition

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func (s *Step) openSession(c *logpb.OpenSession) {
	b, quota := s.Before, s.command.Quota
	old := b.session(c.Replaces)
	overQuota := quota != nil && len(b.sessionsOf(c.MemberId)) >= int(cmp.Or(quota.Sessions, core.DefaultSessionsPerMember))
	if !s.accepted("",
		refusal{old == nil && (len(b.Sessions) >= cmp.Or(s.Limits.Sessions, core.MaxSessions) || overQuota), core.CodeLimit},
		refusal{old != nil && old.MemberId != c.MemberId, core.CodeInvalid},
		s.overScopeQuota(demanded(c.Stands...))) {
		return
	}
	x := s.After.session(s.result.Session)
	if x == nil || x.Id != b.NextSession {
		s.want(false, "", "did not open session %d", b.NextSession)
		return
	}
	s.want(x.MemberId == c.MemberId && x.TtlNs == c.TtlNs && x.Weight == c.Weight && x.Prepares == c.Prepares && x.Address == c.Address &&
		x.Process == c.Process &&
		maps.Equal(x.Labels, c.Labels) && slices.EqualFunc(x.Stands, c.Stands, sameStand) && !x.Noted, "", "opened the session {%v}", x)
	s.want(s.After.session(c.Replaces) == nil, "", "did not end the session that it replaces")
	health := s.After.Observed[c.MemberId].GetHealth()
	s.want(health <= logpb.Observation_HEALTH_ALIVE, "", "left its member marked %v", health)
	s.checkRests(x.Id, c.Rests, nil)
	s.checkDemands(c.Stands...)
	s.checkResumed(c, x)
}

func sameStand(a, b *logpb.Stand) bool {
	return a.Priority == b.Priority && a.Reports == b.Reports && a.Lock == b.Lock && core.SameSelector(a.Selector, b.Selector)
}

// live checks the answer to a command about a session, and returns the session if the command was accepted.
func (s *Step) live(id uint64, more ...refusal) *logpb.Session {
	x := s.Before.session(id)
	reasons := []refusal{{id >= s.Before.NextSession, core.CodeNotFound}, {x == nil, core.CodeSessionEnded}}
	if !s.accepted("", append(reasons, more...)...) {
		return nil
	}
	return x
}

func (s *Step) closeSession(c *logpb.CloseSession) {
	if s.live(c.Session) == nil {
		return
	}
	s.want(s.After.session(c.Session) == nil, "", "did not end the session")
	for _, r := range s.Outcome.Records {
		if core.EventKind(r.Kind).EndsLeadership() {
			s.want((r.Reason == core.ReasonExited) == c.Exited, r.Scope, "recorded the reason %s", r.Reason)
		}
	}
}

// wish checks the order of the candidacies and withdrawals of a session. It returns the session before and after the
// command, or nil if the command must have had no effect.
func (s *Step) wish(id, number uint64, reasons ...refusal) (had, now *logpb.Session) {
	had, now = s.Before.session(id), s.After.session(id)
	if had != nil && number != 0 && number <= had.Wish {
		s.want(s.code() == core.CodeOK && same(had, now), "", "took effect after number %d", had.Wish)
		return nil, nil
	}
	if s.live(id, reasons...) == nil || now == nil {
		return nil, nil
	}
	s.want(now.Wish == cmp.Or(number, had.Wish), "", "left the session at number %d", now.Wish)
	return had, now
}

// others returns a session's candidacies, except for the one with a selector.
func others(x *logpb.Session, sel *logpb.Selector) []*logpb.Stand {
	return slices.DeleteFunc(slices.Clone(x.GetStands()), func(st *logpb.Stand) bool { return core.SameSelector(st.Selector, sel) })
}

func standsWith(x *logpb.Session, sel *logpb.Selector) bool {
	return len(others(x, sel)) < len(x.GetStands())
}

func (s *Step) stand(c *logpb.Stand) {
	var fresh []*logpb.Stand
	if !standsWith(s.Before.session(c.Session), c.Selector) {
		fresh = append(fresh, c)
	}
	had, now := s.wish(c.Session, c.Number, s.overScopeQuota(demanded(fresh...)))
	if had == nil {
		return
	}
	rest := others(now, c.Selector)
	s.want(slices.EqualFunc(rest, others(had, c.Selector), sameStand) && len(now.Stands) == len(rest)+1 &&
		slices.ContainsFunc(now.Stands, func(st *logpb.Stand) bool { return sameStand(st, c) }), "", "left the candidacies %v", now.Stands)
	s.checkDemands(fresh...)
}

func (s *Step) withdraw(c *logpb.Withdraw) {
	had, now := s.wish(c.Session, c.Number, refusal{!standsWith(s.Before.session(c.Session), c.Selector), core.CodeNotFound})
	if had != nil {
		s.want(slices.EqualFunc(now.Stands, others(had, c.Selector), sameStand), "", "left the candidacies %v", now.Stands)
		s.checkWithdrawn(c)
	}
}

func (s *Step) keeper(k *logpb.KeeperDecision) {
	b, had, now := s.Before, s.Before.session(k.Session), s.After.session(k.Session)
	void := k.Term != s.Term || cmp.Or(cmp.Compare(k.Term, b.KeeperTerm), cmp.Compare(k.Number, b.KeeperNumber)) <= 0
	switch {
	case void || had == nil || had.Renewals != k.Renewals:
		s.unchanged("is void")
		s.want(same(had, now), "", "is void, but changed the session")
	case k.Kind == logpb.KeeperDecision_KIND_EXPIRE:
		s.want(now == nil, "", "did not end the session")
	case k.Kind == logpb.KeeperDecision_KIND_CANCEL:
		s.want(!now.GetNoted() && now.GetNotedAgeNs() == 0, "", "left the session marked unresponsive")
		s.unchanged("only cancels a mark")
	default:
		s.want(now.GetNoted() && now.NotedAgeNs == k.AgeNs, "", "did not record the silence")
		s.checkFastFailover(k.Session)
	}
}

// checkFastFailover checks that an unresponsive session has lost exactly the fast scopes that a responsive one can lead.
func (s *Step) checkFastFailover(id uint64) {
	b := s.Before
	for _, sc := range b.Scopes {
		if sc.Leader != id {
			continue
		}
		name := sc.Spec.Id
		may := sc.Failover == logpb.ScopeSpec_FAILOVER_FAST && !retiring(sc) && !b.Forming && !b.runProtects(name)
		taker := s.After.leader(s.After.scope(name))
		if taker.GetId() != id {
			s.want(may && taker != nil && !taker.Noted, name, "took %s from its leader", name)
			continue
		}
		postponed := s.paced() && b.pooled(sc) && s.mayHaveUsedLimit(name)
		s.want(!may || postponed || !slices.ContainsFunc(b.Sessions, func(x *logpb.Session) bool {
			return x.Id != id && x.Id != sc.ResignedBy && !x.Noted && b.eligible(x, sc) && s.hasRoom(s.After, x, sc) && s.hasRoom(b, x, sc)
		}), name, "left the fast scope %s with an unresponsive leader", name)
	}
}

// checkRests checks that a session backs off from the scopes in rests, and no longer from those in ready.
func (s *Step) checkRests(id uint64, rests, ready []string) {
	for _, name := range slices.Concat(rests, ready) {
		if sc := s.After.scope(name); sc != nil {
			s.want(slices.Contains(sc.Rests, id) != slices.Contains(ready, name), name, "left the back-offs %v for %s", sc.Rests, name)
		}
	}
}

func (s *Step) observe(c *logpb.ObserveMembers) {
	for _, o := range c.Members {
		against, stored := o.Unsupported || o.Health > logpb.Observation_HEALTH_ALIVE, s.After.Observed[o.MemberId]
		s.want(against && same(stored, o) || !against && stored == nil, "", "left the observation {%v}", stored)
	}
	for _, r := range s.Outcome.Records {
		s.want(!core.EventKind(r.Kind).EndsLeadership(), r.Scope, "ended a leadership")
	}
}

func (s *Step) endFormation(c *logpb.EndFormation) {
	if b := s.Before; b.Forming && b.Formation == c.Formation {
		s.want(!s.After.Forming && s.After.WaitNs == 0, "", "did not end the formation")
	} else {
		s.want(s.After.Forming == b.Forming, "", "ended formation %d", b.Formation)
	}
}

func (s *Step) jump(c *logpb.JumpFence) {
	b, a := s.Before, s.After
	if c.Above < b.JumpedTo {
		s.unchanged("repeats a jump")
		return
	}
	s.want(min(a.NextFence, a.NextSession, a.Revision) >= max(c.To, c.Above+1, b.NextFence), "", "did not advance every counter")
	longest := max(c.LongestTtlNs, b.WaitNs)
	for _, x := range b.Sessions {
		if !c.Suspend || !core.IsJobLease(time.Duration(x.TtlNs)) { // a suspended job keeps its scope until its lease ends
			longest = max(longest, x.TtlNs)
		}
	}
	s.want(c.Suspend || len(a.EndedSessions) == 0, "", "left orphans")
	left := 0
	if c.Suspend {
		left = len(b.Sessions)
		s.want(!slices.ContainsFunc(a.Sessions, func(x *logpb.Session) bool { return !x.Noted || x.SuspendedAt == 0 }), "", "did not suspend every session")
	}
	s.want(len(a.Sessions) == left && a.Forming && a.Formation != b.Formation && a.WaitNs >= longest, "", "does not wait for all leases to end")
}
