package tables

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// This file indexes pending handovers, and reads the holds and back-offs of scopes.

// IndexHandover updates the indexes of pending handovers after sc.Ask was set.
func (g *Tables) IndexHandover(sc *Scope) {
	g.HandoverBytes += proto.Size(sc.Ask)
	g.CountIncoming(sc, 1)
	if sc.Ask != nil {
		g.Handovers[sc.Spec.Id] = sc
	} else {
		delete(g.Handovers, sc.Spec.Id)
	}
	if sc.Ask.GetFinal() {
		sc.LeaderSession.FinalHandovers++
	}
	if s := g.Sessions[core.SessionID(sc.Ask.GetPreparing())]; s != nil {
		s.Preparing[sc.Spec.Id] = sc
	}
	if sc.Ask.GetUntilNs() != 0 && !sc.Ask.Final {
		g.TimedHandovers[sc.Spec.Id] = sc
	} else {
		delete(g.TimedHandovers, sc.Spec.Id)
	}
	if sc.Ask != nil && sc.Ask.Reason == core.AskDrain {
		sc.LeaderSession.DrainHandovers[sc.Spec.Id] = sc
	} else {
		delete(sc.LeaderSession.DrainHandovers, sc.Spec.Id)
	}
}

// Movable reports whether a scope has a live leader and no pending handover.
func Movable(sc *Scope) bool { return sc.LeaderSession != nil && sc.Ask == nil && !sc.Orphaned() }

// CannotSucceed reports whether x is passed over in a handover that names no successor. A scope goes to another
// member, unless the leader is shutting down, or is cordoned without its siblings.
func (s *Scope) CannotSucceed(x *Session) bool {
	return x == s.LeaderSession || !s.LeaderSession.Barred && !s.Leaving && s.LeaderSession.sameMember(x)
}

// ReceiverID returns the id of the session to which a shard is being handed over, or 0.
func (s *Scope) ReceiverID() uint64 {
	if !s.IsShard() {
		return 0
	}
	return cmp.Or(s.Ask.GetPreparing(), s.Ask.GetToSession())
}

// CountIncoming adds a shard to the counts of the session that is to receive it (sign 1), or subtracts it (sign -1).
func (g *Tables) CountIncoming(sc *Scope, sign int) {
	if id := sc.ReceiverID(); id != 0 {
		if s := g.Sessions[core.SessionID(id)]; s != nil {
			s.editShare(sc.Set, func(x *share) { x.Incoming += sign })
		}
		if g.Incoming[id] += sign; g.Incoming[id] == 0 {
			delete(g.Incoming, id)
		}
	}
}

// BulkHandoverBytes is how much of [core.MaxAskBytes] drains, rebalancing and retirements may fill. The rest is for
// transfers and evictions, which an operator may need during a large drain.
func (g *Tables) BulkHandoverBytes() int {
	if g.Follows(rule.RoomForTransfers) {
		return core.MaxAskBytes / 8 * 7
	}
	return core.MaxAskBytes
}

// HandoverOf returns the pending handover request of a scope, or nil.
func HandoverOf(s *logpb.Scope) *core.Ask {
	if s.Ask == nil {
		return nil
	}
	return &core.Ask{Reason: s.Ask.Reason, To: s.Ask.ToMember, CorrelationID: s.Ask.CorrelationId, Final: s.Ask.Final, Since: s.Ask.SinceNs, Preparing: s.Ask.Preparing != 0}
}

// A hold keeps the registrar from undoing what an operator did, and from repeating a handover that
// has just failed. It ends with the leadership and never delays a failover. Its times are wall times,
// which is harmless: they decide where a scope goes, but not whether it is safe to move it.

// HoldPinned is the end of a hold that lasts as long as the leadership.
const HoldPinned = math.MaxInt64 / uint64(time.Second)

// HeldForRetry reports whether no successor could prepare for the scope shortly before wallNs.
func (s *Scope) HeldForRetry(wallNs int64) bool { return UnixSeconds(wallNs) < s.Hold.GetRetryAfter() }

// PlacedByOperator reports whether an operator's placement of the scope still holds at wallNs.
func (s *Scope) PlacedByOperator(wallNs int64) bool {
	return UnixSeconds(wallNs) < s.Hold.GetRebalanceAfter()
}

// IsBackingOff reports whether a session backs off from the scope, because its member's earlier work on it
// is still running or has just failed. The session is not elected for the scope until it reports that it is ready.
func (s *Scope) IsBackingOff(x *Session) bool {
	_, found := slices.BinarySearch(s.Rests, x.Id)
	return found
}

// CountBackOffs adds the back-offs of a scope to the indexes (each 1), or removes them (each -1).
func (g *Tables) CountBackOffs(sc *Scope, sign int) {
	g.BackOffs += sign * len(sc.Rests)
	for _, id := range sc.Rests {
		switch s := g.Sessions[core.SessionID(id)]; {
		case s == nil:
		case sign > 0:
			s.BackOffs[sc.Spec.Id] = sc
		default:
			delete(s.BackOffs, sc.Spec.Id)
		}
	}
}

// PassesOver reports whether a session is ineligible for the scope now. A session that was late to prepare gets no
// back-off, because only its member can end one, and the member may never have received the request to prepare.
func (s *Scope) PassesOver(x *Session) bool {
	return s.Cordoned || s.IsBackingOff(x) || slices.Contains(s.Ask.GetLate(), x.Id)
}
