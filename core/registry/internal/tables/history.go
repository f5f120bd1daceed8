package tables

import (
	"bytes"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file holds the audit history, and decides which reports of a split-brain it records.

// History keeps the latest records, up to MaxHistory of them or MaxHistoryBytes. Each record holds the hash of the one before it.
type History struct {
	State *logpb.State // holds the records, and the hash and number of the newest one even if it is no longer kept
	Bytes int          // sum of recordBytes
	Limit int
	// incidents holds the sequence number of the newest kept record of each split-brain.
	incidents map[incident]uint64
}

func newHistory(state *logpb.State) History {
	h := History{State: state, Limit: core.MaxHistory, incidents: map[incident]uint64{}}
	for _, r := range state.History {
		h.index(r)
	}
	return h
}

// Verify checks the hash chain of records up to the newest one (AuditHead).
func (h *History) Verify() error {
	if err := VerifyChain(nil, h.State.History); err != nil {
		return err
	}
	if last := h.Last(); last != nil && (!bytes.Equal(last.Hash, h.State.AuditHead) || last.Seq+1 != h.State.NextAuditSeq) {
		return fmt.Errorf("the snapshot is inconsistent: the last record of its history does not match its audit hash")
	}
	return nil
}

// Floor is the cursor of the newest record that is no longer kept.
func (h *History) Floor() core.Cursor {
	return core.Cursor{Revision: h.State.FloorRevision, Ordinal: h.State.FloorOrdinal}
}

func (h *History) SetFloor(c core.Cursor) {
	h.State.FloorRevision, h.State.FloorOrdinal = c.Revision, c.Ordinal
}

// Last returns the newest kept record, or nil if there is none.
func (h *History) Last() *core.Record {
	if len(h.State.History) == 0 {
		return nil
	}
	return h.State.History[len(h.State.History)-1]
}

// Append numbers a record, chains it to the previous one and keeps it.
func (h *History) Append(r *core.Record) {
	r.Seq = h.State.NextAuditSeq
	r.PrevHash = h.State.AuditHead
	r.Hash = hashRecord(r)
	h.State.NextAuditSeq++
	h.State.AuditHead = r.Hash
	h.State.History = append(h.State.History, r)
	h.index(r)
	for len(h.State.History) > h.Limit || h.Bytes > core.MaxHistoryBytes {
		h.dropOldest()
	}
}

// MakeRoomFor drops old records until other state of that size fits into MaxHistoryBytes too. The histories
// of jobs and the cordons of groups and scopes take their room from here, so that they do not make the largest snapshot larger.
func (h *History) MakeRoomFor(bytes int) {
	for h.Bytes+bytes > core.MaxHistoryBytes {
		h.dropOldest()
	}
}

func (h *History) dropOldest() {
	r := h.State.History[0]
	if core.EventKind(r.Kind) == core.EventSplitBrain && h.incidents[incidentOf(r)] == r.Seq {
		delete(h.incidents, incidentOf(r))
	}
	if c := core.CursorOf(r); c.Compare(h.Floor()) > 0 {
		h.SetFloor(c)
	}
	h.Bytes -= recordBytes(r)
	h.State.History[0] = nil
	h.State.History = h.State.History[1:]
}

// recordBytes is an upper bound for the size of a record in a snapshot: its texts, plus 200 bytes
// for numbers, hashes and lengths.
func recordBytes(r *core.Record) int {
	n := 200 + len(r.Scope) + len(r.ScopeKind) + len(r.MemberId) + len(r.Reason) + len(r.CorrelationId) + len(r.Actor) + len(r.Why) + len(r.Subject) + len(r.Address)
	if carriesLabels(r) {
		for _, k := range core.SortedKeys(r.Labels) {
			n += len(k) + len(r.Labels[k]) + 10
		}
	}
	return n
}

func (h *History) index(r *core.Record) {
	h.Bytes += recordBytes(r)
	if core.EventKind(r.Kind) == core.EventSplitBrain {
		h.incidents[incidentOf(r)] = r.Seq
	}
}

// Reasons for reporting a split-brain.
const (
	// SplitBrainTwoClaimants: a member claims a scope that the leader according to the log claims
	// as well.
	SplitBrainTwoClaimants = "two-claimants"
	// SplitBrainUnknownClaimant: a member claims a scope under a fence that is unknown to the log
	// or no longer current.
	SplitBrainUnknownClaimant = "unknown-claimant"
	// SplitBrainLeaderGone: gossip says that a leader is dead or has left although its lease is
	// valid.
	SplitBrainLeaderGone = "leader-gone"
	// SplitBrainSetBack: a member has seen a fence that the log never issued. Either the log was rolled
	// back to an older state, or the member is wrong.
	SplitBrainSetBack = "log-set-back"
)

// incident identifies a split-brain. Each one is reported once, as long as its record is kept.
type incident struct {
	reason, scope, member string
	fence, session        uint64
}

func incidentOf(r *core.Record) incident {
	if r.Reason == SplitBrainSetBack {
		return incident{reason: r.Reason, member: r.MemberId} // one for each member, not for each scope and fence it reports
	}
	return incident{reason: r.Reason, scope: r.Scope, member: r.MemberId, fence: r.Fence, session: r.Session}
}

// IsNewSplitBrain reports whether a report would be recorded: it is not in the history, nor about a fence
// that the log has issued since.
func (g *Tables) IsNewSplitBrain(p *logpb.SplitBrain) bool {
	if p.Reason == SplitBrainSetBack && g.IssuedFence(core.Claim{Scope: p.Scope, Fence: p.Fence}) {
		return false
	}
	return g.History.incidents[incidentOf(g.SplitBrainRecord(p))] == 0
}

// SplitBrainRecord returns the record of a report. A leader that is gone is identified by its session,
// so that it is reported again if it is gone in a later one.
func (g *Tables) SplitBrainRecord(p *logpb.SplitBrain) *core.Record {
	r := &core.Record{Kind: uint32(core.EventSplitBrain), Scope: p.Scope, MemberId: p.MemberId, Fence: p.Fence, Reason: p.Reason}
	if sc := g.Scopes[p.Scope]; sc != nil {
		r.ScopeKind, r.Labels = sc.Spec.Kind, sc.Spec.Labels
	}
	if p.Reason == SplitBrainLeaderGone {
		id, _ := g.SessionOf(p.MemberId)
		r.Session = uint64(id)
	}
	return r
}
