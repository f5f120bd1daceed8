package registry

import (
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// History keeps the latest records, up to [core.MaxHistory] of them or [core.MaxHistoryBytes]. Streams resume from it, and
// snapshots carry it as the audit trail. Each record holds the hash of the one before it.
type History struct{ log *tables.History }

// History returns the registry's latest records.
func (g *Registry) History() *History { return &g.history }

// EndCursor returns the position after the latest event.
func (g *Registry) EndCursor() core.Cursor {
	if last := g.History().Last(); last != nil && last.Revision == g.m.State.Revision {
		return core.CursorOf(last)
	}
	return core.Cursor{Revision: g.m.State.Revision}
}

// Records returns the kept records, oldest first. They must not be modified.
func (h *History) Records() []*core.Record { return h.log.State.History }

// Len returns the number of kept records.
func (h *History) Len() int { return len(h.log.State.History) }

// First returns the oldest kept record, nil if there is none.
func (h *History) First() *core.Record {
	if len(h.log.State.History) == 0 {
		return nil
	}
	return h.log.State.History[0]
}

// Last returns the newest kept record, nil if there is none.
func (h *History) Last() *core.Record { return h.log.Last() }

// Head returns the sequence number and hash of the newest record, kept or not; 0 and nil if there
// never was one.
func (h *History) Head() (seq uint64, hash []byte) {
	return h.log.State.NextAuditSeq - 1, h.log.State.AuditHead
}

// After returns up to limit records after c. ok is false if some of them are no longer kept.
func (h *History) After(c core.Cursor, limit int) (records []*core.Record, ok bool) {
	if c.Compare(h.log.Floor()) < 0 {
		return nil, false
	}
	i := sort.Search(len(h.log.State.History), func(i int) bool { return core.CursorOf(h.log.State.History[i]).Compare(c) > 0 })
	return upTo(h.log.State.History[i:], limit), true
}

func upTo(records []*core.Record, limit int) []*core.Record {
	return records[:max(0, min(len(records), limit))]
}

// AfterSeq returns up to limit records with a sequence number above seq. ok is false if some of
// them are no longer kept.
func (h *History) AfterSeq(seq uint64, limit int) (records []*core.Record, ok bool) {
	first := h.log.State.NextAuditSeq - uint64(len(h.log.State.History))
	if seq >= h.log.State.NextAuditSeq {
		return nil, true
	}
	if seq+1 < first {
		return nil, false
	}
	return upTo(h.log.State.History[seq+1-first:], limit), true
}

// VerifyChain checks that records are unmodified and consecutive, and that the first one follows
// prev unless prev is nil. It also accepts the records that were imported from release 0.1.
func VerifyChain(prev *core.Record, records []*core.Record) error {
	return tables.VerifyChain(prev, records)
}

// Reasons for reporting a split-brain.
const (
	// SplitBrainTwoClaimants means that both a member and the leader according to the log claim a scope.
	SplitBrainTwoClaimants = tables.SplitBrainTwoClaimants
	// SplitBrainUnknownClaimant means that a member claims a scope under a fencing token that is unknown to the log or no longer
	// current.
	SplitBrainUnknownClaimant = tables.SplitBrainUnknownClaimant
	// SplitBrainLeaderGone means that gossip reports a leader as dead or left although its lease is valid.
	SplitBrainLeaderGone = tables.SplitBrainLeaderGone
	// SplitBrainSetBack means that a member has seen a fencing token that the log never issued. Either the log was rolled back,
	// or the member is wrong.
	SplitBrainSetBack = tables.SplitBrainSetBack
)

// IsNews reports whether a split-brain report would be recorded: it is not in the history, and is not about a fencing token
// that the log has issued in the meantime.
func (g *Registry) IsNews(p *logpb.SplitBrain) bool { return g.m.IsNewSplitBrain(p) }
