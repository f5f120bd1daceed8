package telemetry

import (
	"log/slog"

	"github.com/omnirelay/leadership/core"
)

// LeaseTaken adds an elector's holderIdentity to the log line of the election with this fence, which the next call of
// [Metrics.Observe] must receive. The record names only the member, which all replicas of a program usually share.
func (m *Metrics) LeaseTaken(fence uint64, identity string) {
	h := &m.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.takers == nil {
		h.takers = map[uint64]string{}
	}
	h.takers[fence] = identity
}

// holder returns the attribute for a record in which an elector takes a Lease. The identity is the caller's text, so it must stay
// a value, which the log's handler quotes.
func (h *history) holder(r *core.Record) []slog.Attr {
	if identity := h.takers[r.Fence]; identity != "" && core.EventKind(r.Kind) == core.EventElected {
		return []slog.Attr{slog.String("holderIdentity", identity)}
	}
	return nil
}
