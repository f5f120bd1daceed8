package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Electors of Kubernetes have no session while they wait, and do not say who they are when they release a Lease. So a
// Lease lists who held it, for attributing releases, and who waits for it, for transfers and drains. Wall times here
// decide where a Lease goes, but never whether it is safe to take it.

const (
	maxLeaseHolders  = 8
	maxDeletedLeases = 512
	// MaxLeaseCandidates is the most members that are listed as waiting for one Kubernetes Lease.
	MaxLeaseCandidates = 32
	// LeaseCandidacy is how long a member is listed as waiting for a Kubernetes Lease after it said so.
	LeaseCandidacy = time.Minute
)

// unknownHolders stands for any number of holders whose names are not known.
func unknownHolders() []*logpb.Lease_Holder { return []*logpb.Lease_Holder{{}} }

// setHolder records that session s leads the scope.
func setHolder(l *logpb.Lease, sc *scope, s *session) {
	identity := s.Labels[leaseIdentityLabel]
	l.Holder = &logpb.Lease_Holder{MemberId: s.MemberId, Identity: cmp.Or(identity, s.MemberId)}
	l.Fence, l.TtlNs, l.Elector, l.SinceWallNs, l.Reservation = sc.Fence, s.TtlNs, identity != "", sc.IssuedWallNs, nil
	l.Expired, l.FormerFence = false, 0
	if l.Elector {
		l.Holders = withHolder(l.Holders, l.Holder)
	}
}

// withHolder returns a copy of the list that ends with h. The oldest entries are merged if it gets too long.
func withHolder(all []*logpb.Lease_Holder, h *logpb.Lease_Holder) []*logpb.Lease_Holder {
	all = slices.DeleteFunc(slices.Clone(all), func(old *logpb.Lease_Holder) bool { return old.MemberId == h.MemberId && old.Identity == h.Identity })
	if all = append(all, h); len(all) > maxLeaseHolders {
		all[1] = &logpb.Lease_Holder{}
		all = all[1:]
	}
	return all
}

// rememberDeleted keeps the holders of a Lease that is removed.
func (g *Registry) rememberDeleted(sc *scope) {
	if holders := sc.Lease.GetHolders(); len(holders) > 0 {
		all := slices.DeleteFunc(slices.Clone(g.state.DeletedLeases), func(d *logpb.DeletedLease) bool { return d.Scope == sc.Spec.Id })
		g.state.DeletedLeases = append(all[max(0, len(all)+1-maxDeletedLeases):], &logpb.DeletedLease{Scope: sc.Spec.Id, Holders: holders})
	}
}

func (g *Registry) holdersOfDeleted(id string) []*logpb.Lease_Holder {
	for _, d := range g.state.DeletedLeases {
		if d.Scope == id {
			return d.Holders
		}
	}
	return nil
}

// addCandidate records that a member waits for the Lease of a scope.
func (g *Registry) addCandidate(sc *scope, member string) *core.Error {
	all := slices.DeleteFunc(g.liveCandidates(sc), func(c *logpb.Lease_Candidate) bool { return c.MemberId == member })
	if len(all) >= MaxLeaseCandidates {
		return core.OverLimit("candidates", "%d members already wait for scope %q", len(all), sc.Spec.Id)
	}
	if len(all) == len(sc.Lease.Candidates) {
		if err := g.mayGrow(sc.DeclaredBy, len(member)+leaseEntryBytes); err != nil {
			return err
		}
	}
	g.editLease(sc, func(l *logpb.Lease) {
		l.Candidates = append(all, &logpb.Lease_Candidate{MemberId: member, SeenWallNs: g.entry.WallNs})
	})
	return nil
}

// liveCandidates returns a copy of the candidates, without those that have stopped waiting.
func (g *Registry) liveCandidates(sc *scope) []*logpb.Lease_Candidate {
	return slices.DeleteFunc(slices.Clone(sc.Lease.Candidates), func(c *logpb.Lease_Candidate) bool {
		return time.Duration(g.entry.WallNs-c.SeenWallNs).Abs() > LeaseCandidacy
	})
}

// waitsForLease reports whether a member other than the leader waits for the Lease of a led scope, and may take it.
// An empty member means any.
func (g *Registry) waitsForLease(sc *scope, member string) bool {
	return sc.Lease.GetElector() && slices.ContainsFunc(sc.Lease.Candidates, func(c *logpb.Lease_Candidate) bool {
		return (member == "" || c.MemberId == member) && c.MemberId != sc.leader.MemberId && !g.barred(c.MemberId)
	})
}

// mayReceiveLease reports whether a transfer may name a member that does not campaign for the scope: one that waits
// for its Lease, or the holder, which cancels a pending transfer.
func (g *Registry) mayReceiveLease(sc *scope, member string) bool {
	return g.waitsForLease(sc, member) || sc.Lease.GetElector() && member == sc.leader.MemberId
}

// reservation returns who may take a Lease whose leadership ends now, or nil if anybody may. Without it, the holder
// could undo a transfer by being the first to ask.
func (g *Registry) reservation(sc *scope) *logpb.Lease_Reservation {
	if !sc.Lease.GetElector() || sc.Ask.GetReason() != core.AskTransfer {
		return nil
	}
	return &logpb.Lease_Reservation{ToMember: sc.Ask.ToMember, FromIdentity: sc.Lease.Holder.Identity, UntilWallNs: g.entry.WallNs + sc.Lease.TtlNs}
}

// checkReservation refuses an elector that a recent transfer has passed over.
func (g *Registry) checkReservation(l *logpb.Lease, c *logpb.WriteLease) *core.Error {
	r := l.GetReservation()
	switch now := g.entry.WallNs; {
	case r == nil || now < l.SinceWallNs || now >= r.UntilWallNs:
	case r.ToMember != "" && r.ToMember != c.MemberId:
		return core.Refuse(core.CodeConflict, "the Lease is being transferred to member %q; try again later", r.ToMember)
	case r.ToMember == "" && r.FromIdentity == c.Identity:
		return core.Refuse(core.CodeConflict, "the Lease is being transferred away from %q; try again later", c.Identity)
	}
	return nil
}
