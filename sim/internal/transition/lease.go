package transition

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func waits(sc *logpb.Scope, member string) bool {
	return slices.ContainsFunc(sc.GetLease().GetCandidates(), func(c *logpb.Lease_Candidate) bool { return c.MemberId == member })
}

// checkLeaseFollows checks that the Kubernetes Lease of a changed scope shows its leadership, under a new version.
func (s *Step) checkLeaseFollows(had, sc *logpb.Scope) {
	id, l, before := sc.Spec.Id, sc.Lease, had.GetLease()
	s.sound((l != nil) == isLease(id), id, "%s must have a Lease if and only if its id says so", id)
	if l == nil {
		return
	}
	leader := s.After.leader(sc)
	s.sound(l.Holder.GetMemberId() == leader.GetMemberId() && l.TtlNs == leader.GetTtlNs() && (l.Fence == sc.Fence || leader == nil) &&
		(l.Fence != 0) == (leader != nil), id, "the Lease {%v} does not show the leadership of %s", l, id)
	changed := before == nil || shownFence(l) != shownFence(before) || !bytes.Equal(l.Object, before.Object)
	s.sound(!s.expiredAlone(had, sc) || l.Version == before.Version, id, "the expiry of its holder gave the Lease of %s a new version", id)
	s.sound(!changed || l.Version > s.Before.LeaseVersion, id, "the Lease of %s changed without a new version", id)
	s.sound(l.Version <= s.After.LeaseVersion, id, "the Lease of %s has a version that was not given yet", id)
}

func shownFence(l *logpb.Lease) uint64 { return cmp.Or(l.Fence, l.FormerFence) }

// expiredAlone reports whether the entry did nothing but expire an elector that had written the Lease.
func (s *Step) expiredAlone(had, sc *logpb.Scope) bool {
	commands := s.Outcome.Commands
	return len(commands) == 1 && commands[0].GetKeeper() != nil && s.Before.session(had.GetLeader()).GetRenewals() > 0 && sc.Leader == 0
}

func (s *Step) writeLease(c *logpb.WriteLease) {
	id, had, sc := c.Scope, s.Before.scope(c.Scope), s.After.scope(c.Scope)
	takes := c.Action == logpb.WriteLease_ACTION_TAKE
	if had != nil && c.Action == logpb.WriteLease_ACTION_WAIT {
		s.want(s.code() != core.CodeOK || waits(sc, c.MemberId) && sc.Lease.Version == had.Lease.Version, id, "left the Lease {%v}", sc.GetLease())
		return
	}
	missing := had == nil && c.Version == 0 && !takes && c.Action != logpb.WriteLease_ACTION_STORE
	conflict := had.GetLease().GetVersion() != c.Version || s.leaseForbids(c, had)
	noRoom := s.code() == core.CodeLimit && (had == nil || !conflict)
	overtaken := takes && !conflict && s.code() == core.CodeConflict && sc.GetFence() != had.GetFence() // a candidate was elected first
	if noRoom || overtaken {
		return
	}
	if !s.accepted(id, refusal{missing, core.CodeNotFound}, refusal{conflict, core.CodeConflict}) {
		return
	}
	if c.Action == logpb.WriteLease_ACTION_DELETE || c.Action == logpb.WriteLease_ACTION_RELEASE || takes {
		s.want(s.After.session(had.GetLeader()) == nil, id, "did not end the holder's session")
	} else {
		s.want(had.GetLeader() == 0 || sc.GetLeader() == had.Leader, id, "changed the leadership")
	}
	if c.Action == logpb.WriteLease_ACTION_DELETE || retiring(had) && c.Action == logpb.WriteLease_ACTION_RELEASE {
		s.want(sc == nil, id, "did not remove the scope")
		return
	}
	l := sc.GetLease()
	s.want(l != nil && bytes.Equal(l.Object, c.Object) && !sc.OnDemand &&
		s.result.LeaseVersion == l.Version && s.result.Fence == l.Fence && s.result.Session == sc.Leader, id, "left the Lease {%v}", l)
	s.want(!takes || l.GetElector() && l.Holder.MemberId == c.MemberId && l.Holder.Identity == c.Identity && l.TtlNs == c.TtlNs &&
		sc.Leader >= s.Before.NextSession, id, "left the Lease {%v}", l)
	holder, renewals := s.After.leader(sc), s.Before.session(sc.GetLeader()).GetRenewals()
	renews := takes || c.Action == logpb.WriteLease_ACTION_RENEW
	if renews {
		renewals++
	}
	s.want(holder.GetRenewals() == renewals && !(renews && holder.GetNoted()), id, "left the holder's session {%v}", holder)
}

// leaseForbids reports whether the leadership of a scope forbids a write to its Lease.
func (s *Step) leaseForbids(c *logpb.WriteLease, sc *logpb.Scope) bool {
	l := sc.GetLease()
	isHeld, asked := sc.GetLeader() != 0, sc.GetAsk() != nil && sc.Ask.Preparing == 0
	switch c.Action {
	case logpb.WriteLease_ACTION_DELETE:
		return isHeld && !l.Elector
	case logpb.WriteLease_ACTION_RELEASE:
		return !l.GetElector()
	case logpb.WriteLease_ACTION_RENEW:
		return !l.GetElector() || asked
	case logpb.WriteLease_ACTION_TAKE:
		own := l.GetElector() && l.Holder.MemberId == c.MemberId && l.Holder.Identity == c.Identity && c.TtlNs >= l.TtlNs
		return isHeld && !own || asked || s.Before.WaitNs > 0 || s.Before.barred(c.MemberId) || s.reservedAgainst(c, l)
	}
	return false
}

func (s *Step) reservedAgainst(c *logpb.WriteLease, l *logpb.Lease) bool {
	r := l.GetReservation()
	if r == nil || s.WallNs < l.SinceWallNs || s.WallNs >= r.UntilWallNs {
		return false
	}
	return r.ToMember != c.MemberId && (r.ToMember != "" || r.FromIdentity == c.Identity)
}
