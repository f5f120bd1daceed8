package host

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Claims returns the scopes that this process's member leads, sorted, and the remaining time of its
// lease. If there are more than [core.MaxClaims], each call returns the next ones in turn.
//
// Deprecated: Use [Host.Held].
func (h *Host) Claims() (claims []core.Claim, remaining time.Duration) {
	now, held := h.Held()
	if len(held) == 0 {
		return nil, 0
	}
	pages := uint64(len(held)+core.MaxClaims-1) / core.MaxClaims
	page := held[(h.claimCalls.Add(1)-1)%pages*core.MaxClaims:]
	for _, x := range page[:min(len(page), core.MaxClaims)] {
		claims = append(claims, core.Claim{Scope: x.Scope, Fence: x.Fence})
	}
	return claims, held[0].Until.Sub(now)
}

// delivered calls Options.OnDropped if the inbox did not accept a message. It returns accepted.
func (h *Host) delivered(accepted bool) bool {
	if !accepted && h.o.OnDropped != nil {
		h.o.OnDropped("inbox full")
	}
	return accepted
}
