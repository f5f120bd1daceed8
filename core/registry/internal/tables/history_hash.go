package tables

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/omnirelay/leadership/core"
)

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

// hashRecord hashes the fields of a record in a fixed order. Texts are prefixed with their length, so
// that different records never have the same encoding.
func hashRecord(r *core.Record) []byte {
	b := appendTexts(appendCommonFields(make([]byte, 0, 512), r), r.Why, r.Subject) // enough for most records
	if r.Address != "" {
		b = appendTexts(b, r.Address)
	}
	sum := sha256.Sum256(b)
	return sum[:]
}

// hasFormat1Hash reports whether a record has the hash that release 0.1 gave it. That release had
// no addresses, and hashed why and subject after their names, and only if they were set.
func hasFormat1Hash(r *core.Record) bool {
	b := appendCommonFields(make([]byte, 0, 512), r)
	if r.Why != "" {
		b = appendTexts(b, "why", r.Why)
	}
	if r.Subject != "" {
		b = appendTexts(b, "subject", r.Subject)
	}
	sum := sha256.Sum256(b)
	return r.Address == "" && bytes.Equal(sum[:], r.Hash)
}

// endsFormat1 reports whether a record with a format 1 hash is the one that leaderd import appends.
// Its successor is the first record with the current hash.
func endsFormat1(r *core.Record) bool {
	return core.EventKind(r.Kind) == core.EventRegistrarMoved && r.Reason == core.ReasonMoved
}

// appendCommonFields appends the fields that every release hashes in the same way.
func appendCommonFields(b []byte, r *core.Record) []byte {
	b = appendNumbers(b, r.Seq, r.Revision, uint64(r.Ordinal), uint64(r.Kind))
	b = appendTexts(b, r.Scope, r.ScopeKind)
	b = appendNumbers(b, uint64(len(r.Labels)))
	for _, k := range core.SortedKeys(r.Labels) {
		b = appendTexts(b, k, r.Labels[k])
	}
	b = appendTexts(b, r.MemberId)
	b = appendNumbers(b, r.Session, r.Term, r.Fence)
	b = appendTexts(b, r.Reason, r.CorrelationId, r.Actor)
	b = appendNumbers(b, uint64(r.WallNs), uint64(r.IssuedWallNs))
	return appendTexts(b, string(r.PrevHash))
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, s := range texts {
		b = append(appendNumbers(b, uint64(len(s))), s...)
	}
	return b
}
