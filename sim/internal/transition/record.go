package transition

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// requester is who caused a record.
type requester struct{ correlationID, actor, why string }

type attributed interface {
	GetCorrelationId() string
	GetActor() string
	GetWhy() string
}

func requesterOf(a attributed) requester {
	return requester{a.GetCorrelationId(), a.GetActor(), a.GetWhy()}
}

// checkAudit checks that the records of the entry are numbered in order, and say who did what.
func (s *Step) checkAudit() {
	b, a := s.Before, s.After
	s.sound(a.NextAuditSeq == b.NextAuditSeq+uint64(len(s.Outcome.Records)), "", "the audit trail has not grown by the entry's records")
	for i, r := range s.Outcome.Records {
		s.sound(r.Seq == b.NextAuditSeq+uint64(i) && r.Ordinal == uint32(len(s.earlier.Records)+i+1) || a.JumpedTo != b.JumpedTo, r.Scope, "{%v} is out of order", r)
		if len(s.Outcome.Commands) != 1 {
			continue
		}
		if x := b.ended(r.Session); x != nil && core.EventKind(r.Kind).EndsLeadership() {
			s.checkOrphanRecord(r, x.Ended)
		} else {
			s.checkRequester(r)
			s.checkLapseRecord(r)
			s.checkFailureRecord(r)
		}
		if kind := core.EventKind(r.Kind); kind == core.EventElected || kind == core.EventDrainRequested || kind.EndsLeadership() {
			s.checkLeadershipRecord(r)
		}
		if ask := s.Before.scope(r.Scope).GetAsk(); core.EventKind(r.Kind) == core.EventDrainCancelled && ask != nil && i == 0 {
			s.sound(r.Reason == ask.Reason, r.Scope, "{%v} differs from the request {%v}", r, ask)
		}
	}
}

// checkRequester checks that a record names the requester of the command, or of a handover that the command continues.
func (s *Step) checkRequester(r *core.Record) {
	got, c := requesterOf(r), s.Outcome.Commands[0]
	if r.Reason == core.AskShutdown && core.EventKind(r.Kind) == core.EventDrainRequested && r.Actor == r.MemberId {
		return // the leader has asked for it, perhaps in an earlier entry
	}
	asked := func(sc *logpb.Scope) bool {
		return sc.Ask != nil && (got == requesterOf(sc.Ask) || got == requester{c.CorrelationId, sc.Ask.Actor, sc.Ask.Why})
	}
	if core.EventKind(r.Kind) == core.EventSteppedDown && c.GetResign() != nil && s.Before.scope(r.Scope).GetAsk() != nil {
		s.sound(asked(s.Before.scope(r.Scope)), r.Scope, "{%v} does not name who asked for the handover", r)
		return
	}
	s.sound(got == requesterOf(c) || slices.ContainsFunc(s.Before.Scopes, asked) || s.Before.anyDrain(), r.Scope, "{%v} names another requester", r)
}

// checkLeadershipRecord compares a record with the scope and the session that it is about.
func (s *Step) checkLeadershipRecord(r *core.Record) {
	kind, at := core.EventKind(r.Kind), s.After
	if kind.EndsLeadership() {
		at = s.Before
	}
	sc, x := at.scope(r.Scope), at.known(r.Session)
	if sc.GetFence() != r.Fence || x == nil || sc.Leader == 0 && s.Outcome.Commands[0].GetStand().GetOnce() { // the leadership began and ended in this entry
		return
	}
	s.sound(r.Session == sc.Leader && r.MemberId == x.MemberId && r.Address == x.Address && r.Term == sc.Term &&
		r.IssuedWallNs == sc.IssuedWallNs && r.ScopeKind == sc.Spec.Kind && maps.Equal(r.Labels, sc.Spec.Labels),
		r.Scope, "{%v} differs from the scope {%v}", r, sc)
	lease, silent, c := int64(core.HeardLease(time.Duration(x.TtlNs))), int64(0), s.Outcome.Commands[0]
	if kind.EndsLeadership() {
		lease, silent = 0, max(c.GetKeeper().GetSilentNs(), c.GetOpenSession().GetReplacedSilentNs())
	}
	if end := x.Ended; end != nil {
		silent = end.SilentNs + max(s.WallNs-end.WallNs, 0)
	}
	s.sound(r.LeaseNs == lease && r.SilentNs == silent, r.Scope, "{%v} has the wrong lease or silence", r)
	if kind == core.EventDrainRequested {
		s.sound(r.Reason == sc.Ask.GetReason() || sc.Ask == nil, r.Scope, "{%v} differs from the request {%v}", r, sc.Ask)
	}
}
