package transition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// checkElections repeats each election of the entry by the rule. It follows the records to know how many scopes each
// session led at the time.
func (s *Step) checkElections() {
	for _, r := range s.Outcome.Records {
		if isElection(r) {
			s.checkBasis(r)
		}
	}
	c := s.command
	replaces := s.Before.session(c.GetOpenSession().GetReplaces()) != nil // then some elections precede the new session
	if replaces || c.GetWriteLease() != nil || len(c.GetResign().GetFinished()) > 0 {
		return
	}
	led, leaders, resigned := maps.Clone(s.Before.led), map[string]uint64{}, map[string]uint64{}
	for _, r := range s.Outcome.Records {
		switch kind := core.EventKind(r.Kind); {
		case kind.EndsLeadership():
			led[r.Session]--
			leaders[r.Scope] = 0
			if c.GetResign() != nil {
				resigned[r.Scope] = r.Session
			}
		case kind == core.EventElected:
			s.checkElection(r, led, leaders, resigned[r.Scope])
			led[r.Session]++
			leaders[r.Scope] = r.Session
		}
	}
}

// checkElection checks one election. resigned is the session that has resigned the scope in this entry, if any.
func (s *Step) checkElection(r *core.Record, led map[uint64]int, leaders map[string]uint64, resigned uint64) {
	a, had := s.After, s.Before.scope(r.Scope)
	sc, winner := a.scope(r.Scope), a.session(r.Session)
	if sc == nil || winner == nil {
		return
	}
	if !a.eligible(winner, sc) || s.full(led[winner.Id]) {
		s.Fail(check.EligibleOnlyProperty, r.Scope, "revision %d elects session %d for %s, which it may not lead", r.Revision, r.Session, r.Scope)
	}
	stays := winner.Id == resigned && (had.GetAsk() != nil || held(had.GetHold().GetReelectBefore(), s.WallNs))
	if resigned != 0 && (stays || had.GetAsk().GetToMember() == winner.MemberId || had.GetAsk().GetPreparing() != 0) {
		return // a handover has its own rules
	}
	if s.returnsTo(had) != 0 {
		resigned = 0
	}
	c := contest{Step: s, scope: sc, last: cmp.Or(resigned, had.GetResignedBy()), led: led, leaders: leaders}
	if s.command.GetKeeper().GetKind() == logpb.KeeperDecision_KIND_NOTE && had.GetLeader() != 0 {
		c.incumbent = s.Before.leader(had)
	}
	c.check(r, winner)
}

// checkCandidacy checks the winner of a scope in an entry with any number of commands. It must be eligible afterwards, unless
// one of the commands may have changed that.
func (s *Step) checkCandidacy(sc *logpb.Scope) {
	x := s.After.session(sc.Leader) // LiveSessionOnly reports a leader without a session
	if x == nil || s.After.eligible(x, sc) || sc.Lease != nil && !s.After.barred(x.MemberId) {
		return
	}
	if !s.any(func(c *logpb.Command) bool {
		return c.GetWithdraw() != nil || c.GetStand().GetOnce() || c.GetDeclareScopes() != nil || len(c.GetResign().GetRests()) > 0 ||
			c.GetCordon() != nil || c.GetCordonScopes() != nil || c.GetObserveMembers() != nil
	}) {
		s.Fail(check.EligibleOnlyProperty, sc.Spec.Id, "revision %d elects session %d for {%v}, which it may not lead", s.After.Revision, x.Id, sc)
	}
}

func falseFirst(a, b bool) int {
	order := []bool{false, true}
	return slices.Index(order, a) - slices.Index(order, b)
}
