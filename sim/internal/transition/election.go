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
	c := s.command
	replaces := s.Before.session(c.GetOpenSession().GetReplaces()) != nil // then some elections precede the new session
	if replaces || c.GetWriteLease() != nil || c.GetKeeper().GetKind() == logpb.KeeperDecision_KIND_NOTE || len(c.GetResign().GetFinished()) > 0 {
		return
	}
	led, resigned := maps.Clone(s.Before.led), map[string]uint64{}
	for _, r := range s.Outcome.Records {
		switch kind := core.EventKind(r.Kind); {
		case kind.EndsLeadership():
			led[r.Session]--
			if c.GetResign() != nil {
				resigned[r.Scope] = r.Session
			}
		case kind == core.EventElected:
			s.checkElection(r, led, resigned[r.Scope])
			led[r.Session]++
		}
	}
}

// checkElection checks one election. resigned is the session that has resigned the scope in this entry, if any.
func (s *Step) checkElection(r *core.Record, led map[uint64]int, resigned uint64) {
	a, had := s.After, s.Before.scope(r.Scope)
	sc, winner := a.scope(r.Scope), a.session(r.Session)
	if sc == nil || winner == nil {
		return
	}
	if !a.eligible(winner, sc) || s.full(led[winner.Id]) {
		s.Fail(check.EligibleOnlyProperty, r.Scope, "revision %d elects session %d for %s, which it may not lead", r.Revision, r.Session, r.Scope)
	}
	if resigned != 0 && (winner.Id == resigned || had.GetAsk().GetToMember() == winner.MemberId || had.GetAsk().GetPreparing() != 0) {
		return // a handover has its own rules
	}
	last := cmp.Or(resigned, had.GetResignedBy())
	for _, x := range a.Sessions {
		if a.eligible(x, sc) && !s.full(led[x.Id]) && rank(x, winner, sc, last, led) < 0 {
			s.Fail(check.ElectionRuleProperty, r.Scope, "revision %d elects session %d for %s, although session %d ranks higher; it holds {%v}",
				r.Revision, winner.Id, r.Scope, x.Id, s.command)
		}
	}
}

// rank compares two candidates for a scope. The result is negative if x wins. last is the session that resigned it.
func rank(x, y *logpb.Session, sc *logpb.Scope, last uint64, led map[uint64]int) int {
	px, _ := priority(x, sc)
	py, _ := priority(y, sc)
	preferred := sc.Spec.PreferredMember
	return cmp.Or(
		falseFirst(x.Id == last, y.Id == last),
		falseFirst(x.Noted, y.Noted),
		falseFirst(x.MemberId != preferred, y.MemberId != preferred),
		cmp.Compare(py, px),
		cmp.Compare((led[x.Id]+1)*int(y.Weight), (led[y.Id]+1)*int(x.Weight)),
		cmp.Compare(x.MemberId, y.MemberId),
		cmp.Compare(y.Id, x.Id),
	)
}

func falseFirst(a, b bool) int {
	order := []bool{false, true}
	return slices.Index(order, a) - slices.Index(order, b)
}
