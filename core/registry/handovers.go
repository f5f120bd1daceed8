package registry

import (
	"cmp"
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// ExitsOnHandoverLabel is a session label. With the value "true" it says that the process stops campaigning once it is
// asked to hand a scope over, so the handover cannot be cancelled from then on.
const ExitsOnHandoverLabel = apply.ExitsOnHandoverLabel

// HandOvers describes the n scopes with the oldest pending handover requests.
func (g *Registry) HandOvers(n int) (first []ScopeStatus) {
	byAge := func(a, b *scope) int {
		if order := cmp.Compare(a.Ask.SinceNs, b.Ask.SinceNs); order != 0 {
			return order
		}
		return cmp.Compare(a.Spec.Id, b.Spec.Id)
	}
	var oldest []*scope
	keepOldest := func() {
		slices.SortFunc(oldest, byAge)
		oldest = oldest[:min(n, len(oldest))]
	}
	var last *scope                                            // no younger request is among the oldest
	core.SortedKeysWhere(g.m.Handovers, func(sc *scope) bool { // sorting all takes long in a large drain
		if last == nil || byAge(sc, last) < 0 {
			if oldest = append(oldest, sc); n > 0 && len(oldest)/2 == n {
				keepOldest()
				last = oldest[n-1]
			}
		}
		return false
	})
	keepOldest()
	for _, sc := range oldest {
		first = append(first, scopeStatus(sc))
	}
	return first
}

// Asked counts the scopes with a pending handover request.
func (g *Registry) Asked() int { return len(g.m.Handovers) }

// Overdue lists at most n leaderships whose handover deadline has passed at a wall time: either the leader has not released
// the scope and has not yet been told to do so at once, or the successor is taking too long to prepare.
func (g *Registry) Overdue(wallNs int64, n int) (late []*logpb.Leadership) {
	for _, id := range core.SortedKeysWhere(g.m.TimedHandovers, func(sc *scope) bool { return sc.Ask.UntilNs <= wallNs }) {
		if len(late) < n {
			late = append(late, &logpb.Leadership{Scope: id, Fence: g.m.Scopes[id].Fence})
		}
	}
	return late
}

// AnyTimed reports whether any handover has a deadline that has not been enforced yet.
func (g *Registry) AnyTimed() bool { return len(g.m.TimedHandovers) > 0 }

// Insisted lists the leaderships that a live session must release at once, sorted by scope.
func (g *Registry) Insisted(id core.SessionID) (claims []core.Claim) {
	s := g.m.Sessions[id]
	if s == nil || s.FinalHandovers == 0 {
		return nil
	}
	for _, name := range core.SortedKeysWhere(s.Leads, func(sc *scope) bool { return sc.Ask.GetFinal() }) {
		claims = append(claims, core.Claim{Scope: name, Fence: s.Leads[name].Fence})
	}
	return claims
}

// Held reports whether an operator has placed a scope, or is moving it, at wallNs, a time in Unix nanoseconds. The
// registrar then does not move the scope on its own.
func (g *Registry) Held(scope string, wallNs int64) bool {
	sc := g.m.Scopes[scope]
	return sc != nil && (sc.PlacedByOperator(wallNs) || sc.Ask.GetReason() == core.AskTransfer)
}

// AnyHoldEnds reports whether, at wallNs, any scope has a hold against drains or rebalancing that will expire.
func (g *Registry) AnyHoldEnds(wallNs int64) bool {
	now := tables.UnixSeconds(wallNs)
	for _, p := range g.m.State.Scopes {
		if h := p.Hold; h != nil && (now < h.RetryAfter || now < h.RebalanceAfter && h.RebalanceAfter != tables.HoldPinned) {
			return true
		}
	}
	return false
}

// Draining lists the members that are being drained, sorted.
func (g *Registry) Draining() []string { return core.SortedKeys(g.m.State.Draining) }

// AnyDraining reports whether any member, process or label is being drained. It ignores processes that are gone.
func (g *Registry) AnyDraining() bool {
	return len(g.m.State.Draining) > 0 || g.anyGroupCordon(func(c *logpb.GroupCordon) bool { return c.Drain && !tables.IsGone(c) })
}

// DrainRecord returns the record of the latest request to drain a member, nil if it is no longer
// kept.
func (g *Registry) DrainRecord(member string) *core.Record {
	for _, r := range slices.Backward(g.History().Records()) {
		if core.EventKind(r.Kind) == core.EventMemberCordoned && r.MemberId == member && r.Reason == core.AskDrain && r.Subject == "" {
			return r
		}
	}
	return nil
}

// DrainRequester returns who asked for the drain of a live session, and why. ok is false if that is no longer known.
func (g *Registry) DrainRequester(id core.SessionID) (actor, why string, ok bool) {
	s := g.m.Sessions[id]
	if s == nil {
		return "", "", false
	}
	if g.m.State.Draining[s.MemberId] {
		r := g.DrainRecord(s.MemberId)
		return r.GetActor(), r.GetWhy(), r != nil
	}
	for _, c := range g.m.GroupCordonsOf(s) {
		if c.Drain {
			return c.Actor, c.Why, true
		}
	}
	return "", "", false
}

// PlanDrains returns moves for the scopes of draining members that have another eligible candidate now and no handover
// request yet. The moves name no successor, so the election rule chooses one. from and next are as in [Registry.PlanMoves].
func (g *Registry) PlanDrains(from int) (moves []*logpb.Transfer, next int) {
	return g.PlanDrainsAt(from, math.MaxInt64)
}

// PlanDrainsAt is like [Registry.PlanDrains], but skips the scopes for which no successor could
// prepare shortly before wallNs, a time in Unix nanoseconds.
func (g *Registry) PlanDrainsAt(from int, wallNs int64) (moves []*logpb.Transfer, next int) {
	undrained, next := g.scanScopes(from, planWindow, func(sc *scope) bool {
		return tables.Movable(sc) && g.m.IsDraining(sc.LeaderSession) && !sc.HeldForRetry(wallNs) && g.m.CanMove(sc)
	})
	room, successors := map[*session]int{}, g.m.ForecastHandovers(wallNs).NewBallot()
	for _, sc := range undrained {
		// A lease is not renewed while a handover request is final, so new requests wait until all final ones are answered.
		if s := sc.LeaderSession; s.FinalHandovers == 0 && len(s.DrainHandovers)+room[s] < g.m.DrainLimit(s) && !g.m.DrainWaits(sc, wallNs, func() *election.Ballot { return &successors }) {
			room[s]++
			moves = append(moves, &logpb.Transfer{Scope: sc.Spec.Id, Fence: sc.Fence, Reason: core.AskDrain})
		}
	}
	return moves, next
}
