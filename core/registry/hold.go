package registry

import (
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A hold keeps the registrar from undoing what an operator did, and from repeating a handover that
// has just failed. It ends with the leadership and never delays a failover. Its times are wall times,
// which is harmless: they decide where a scope goes, but not whether it is safe to move it.

const (
	// settleTime is how long automatic rebalancing leaves a scope alone after an operator moved it
	// without naming a successor, or cancelled its move.
	settleTime = 10 * time.Minute
	// retryTime is how long drains and rebalancing wait after no successor could prepare.
	retryTime = 30 * time.Second
	// reelectTime is how long a leader may take to finish stopping after its handover was cancelled.
	reelectTime = time.Hour
	// pinned is the end of a hold that lasts as long as the leadership.
	pinned = math.MaxInt64 / uint64(time.Second)
)

// unixSeconds converts a wall time to the unit of holds.
func unixSeconds(wallNs int64) uint64 { return uint64(max(wallNs, 0) / int64(time.Second)) }

// after returns the end of a hold that begins with the current entry.
func (g *Registry) after(d time.Duration) uint64 {
	return unixSeconds(g.entry.WallNs) + uint64(d/time.Second)
}

// hold extends the hold of a led scope by the times that are set in h.
func (g *Registry) hold(sc *scope, h *logpb.Hold) {
	if !g.follows(scopeHolds) {
		return
	}
	g.edit(sc)
	sc.Hold = &logpb.Hold{
		RebalanceAfter: max(h.RebalanceAfter, sc.Hold.GetRebalanceAfter()),
		RetryAfter:     max(h.RetryAfter, sc.Hold.GetRetryAfter()),
		ReelectBefore:  max(h.ReelectBefore, sc.Hold.GetReelectBefore()),
	}
}

// holdAfterHandover sets the hold of a scope that has just been resigned and has a leader again. asked
// and before are the request and the hold of the former leadership.
func (g *Registry) holdAfterHandover(sc *scope, former *session, asked *logpb.Ask, before *logpb.Hold) {
	switch {
	case asked.GetNamed() && asked.ToMember == sc.leader.MemberId:
		g.hold(sc, &logpb.Hold{RebalanceAfter: pinned})
	case asked.GetReason() == core.AskTransfer:
		g.hold(sc, &logpb.Hold{RebalanceAfter: g.after(settleTime)})
	case sc.leader == former && before != nil:
		kept := proto.CloneOf(before)
		kept.ReelectBefore = 0
		g.hold(sc, kept)
	}
}

// awaitsRetry reports whether no successor could prepare for the scope shortly before wallNs.
func (s *scope) awaitsRetry(wallNs int64) bool { return unixSeconds(wallNs) < s.Hold.GetRetryAfter() }

// placed reports whether an operator's placement of the scope still holds at wallNs.
func (s *scope) placed(wallNs int64) bool { return unixSeconds(wallNs) < s.Hold.GetRebalanceAfter() }

// Held reports whether an operator has placed a scope, or is moving it, at wallNs, a time in Unix nanoseconds. The
// registrar then does not move the scope on its own.
func (g *Registry) Held(scope string, wallNs int64) bool {
	sc := g.scopes[scope]
	return sc != nil && (sc.placed(wallNs) || sc.Ask.GetReason() == core.AskTransfer)
}

// AnyHoldEnds reports whether a scope is held back from drains or rebalancing at wallNs, and will be
// released by the passing of time alone.
func (g *Registry) AnyHoldEnds(wallNs int64) bool {
	now := unixSeconds(wallNs)
	for _, p := range g.state.Scopes {
		if h := p.Hold; h != nil && (now < h.RetryAfter || now < h.RebalanceAfter && h.RebalanceAfter != pinned) {
			return true
		}
	}
	return false
}
