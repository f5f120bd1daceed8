package registry

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/omnirelay/leadership/core"
)

// hashRecord hashes the fields of a record in a fixed order. Texts are prefixed with their length, so
// that different records never have the same encoding.
func hashRecord(r *core.Record) []byte {
	b := make([]byte, 0, 512) // enough for most records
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
	b = appendTexts(b, string(r.PrevHash), r.Why, r.Subject)
	if r.Address != "" {
		b = appendTexts(b, r.Address)
	}
	sum := sha256.Sum256(b)
	return sum[:]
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
