package registry

import (
	"bytes"
	"fmt"
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// History keeps the latest records, up to MaxHistory of them or MaxHistoryBytes. Streams resume
// from it, and snapshots carry it as the audit trail. Each record holds the hash of the one before
// it.
type History struct {
	state *logpb.State // holds the records, and hash and number of the newest even if it is no longer kept
	bytes int          // sum of recordBytes
	limit int
	// incidents holds the sequence number of the newest kept record of each split-brain.
	incidents map[incident]uint64
}

func newHistory(state *logpb.State) History {
	h := History{state: state, limit: core.MaxHistory, incidents: map[incident]uint64{}}
	for _, r := range state.History {
		h.index(r)
	}
	return h
}

// check verifies the chain of records up to the newest one (AuditHead).
func (h *History) check() error {
	if err := VerifyChain(nil, h.state.History); err != nil {
		return err
	}
	if last := h.Last(); last != nil && (!bytes.Equal(last.Hash, h.state.AuditHead) || last.Seq+1 != h.state.NextAuditSeq) {
		return fmt.Errorf("the snapshot is inconsistent: the last record of its history does not match its audit hash")
	}
	return nil
}

// floor is the cursor of the newest record that is no longer kept.
func (h *History) floor() core.Cursor {
	return core.Cursor{Revision: h.state.FloorRevision, Ordinal: h.state.FloorOrdinal}
}

func (h *History) setFloor(c core.Cursor) {
	h.state.FloorRevision, h.state.FloorOrdinal = c.Revision, c.Ordinal
}

// append numbers a record, chains it to the previous one and keeps it.
func (h *History) append(r *core.Record) {
	r.Seq = h.state.NextAuditSeq
	r.PrevHash = h.state.AuditHead
	r.Hash = hashRecord(r)
	h.state.NextAuditSeq++
	h.state.AuditHead = r.Hash
	h.state.History = append(h.state.History, r)
	h.index(r)
	for len(h.state.History) > h.limit || h.bytes > core.MaxHistoryBytes {
		h.forget()
	}
}

// shareWith forgets old records until other state of that size fits into MaxHistoryBytes too. The histories
// of jobs and the cordons of groups and scopes take their room from here, so that they do not make the largest snapshot larger.
func (h *History) shareWith(bytes int) {
	for h.bytes+bytes > core.MaxHistoryBytes {
		h.forget()
	}
}

func (h *History) forget() {
	r := h.state.History[0]
	if core.EventKind(r.Kind) == core.EventSplitBrain && h.incidents[incidentOf(r)] == r.Seq {
		delete(h.incidents, incidentOf(r))
	}
	if c := core.CursorOf(r); c.Compare(h.floor()) > 0 {
		h.setFloor(c)
	}
	h.bytes -= recordBytes(r)
	h.state.History[0] = nil
	h.state.History = h.state.History[1:]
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
	h.bytes += recordBytes(r)
	if core.EventKind(r.Kind) == core.EventSplitBrain {
		h.incidents[incidentOf(r)] = r.Seq
	}
}

// Records returns the kept records, oldest first. Not to be modified.
func (h *History) Records() []*core.Record { return h.state.History }

func (h *History) Len() int { return len(h.state.History) }

// First returns the oldest kept record, nil if there is none.
func (h *History) First() *core.Record {
	if len(h.state.History) == 0 {
		return nil
	}
	return h.state.History[0]
}

// Last returns the newest kept record, nil if there is none.
func (h *History) Last() *core.Record {
	if len(h.state.History) == 0 {
		return nil
	}
	return h.state.History[len(h.state.History)-1]
}

// Head returns the sequence number and hash of the newest record, kept or not; 0 and nil if there
// never was one.
func (h *History) Head() (seq uint64, hash []byte) {
	return h.state.NextAuditSeq - 1, h.state.AuditHead
}

// After returns up to limit records after c. ok is false if some of them are no longer kept.
func (h *History) After(c core.Cursor, limit int) (records []*core.Record, ok bool) {
	if c.Compare(h.floor()) < 0 {
		return nil, false
	}
	i := sort.Search(len(h.state.History), func(i int) bool { return core.CursorOf(h.state.History[i]).Compare(c) > 0 })
	return upTo(h.state.History[i:], limit), true
}

func upTo(records []*core.Record, limit int) []*core.Record {
	return records[:max(0, min(len(records), limit))]
}

// AfterSeq returns up to limit records with a sequence number above seq. ok is false if some of
// them are no longer kept.
func (h *History) AfterSeq(seq uint64, limit int) (records []*core.Record, ok bool) {
	first := h.state.NextAuditSeq - uint64(len(h.state.History))
	if seq >= h.state.NextAuditSeq {
		return nil, true
	}
	if seq+1 < first {
		return nil, false
	}
	return upTo(h.state.History[seq+1-first:], limit), true
}

// VerifyChain checks that records are unmodified and consecutive, and that the first one follows
// prev unless prev is nil. It also accepts the records that were imported from release 0.1.
func VerifyChain(prev *core.Record, records []*core.Record) error {
	prevIsOld := prev != nil && hasFormat1Hash(prev)
	for _, r := range records {
		isOld := !bytes.Equal(r.Hash, hashRecord(r))
		if isOld && !hasFormat1Hash(r) {
			return fmt.Errorf("audit record %d: its hash does not match its content", r.Seq)
		}
		if prev != nil && (r.Seq != prev.Seq+1 || !bytes.Equal(r.PrevHash, prev.Hash)) {
			return fmt.Errorf("audit record %d does not follow record %d", r.Seq, prev.Seq)
		}
		// Some edits of why and subject turn a record into a valid one of the other formula with the
		// same hash. So the formula may change only once, at the import.
		if prev != nil && isOld != (prevIsOld && !endsFormat1(prev)) {
			return fmt.Errorf("audit record %d or %d: its hash does not match its content", prev.Seq, r.Seq)
		}
		prev, prevIsOld = r, isOld
	}
	return nil
}
