package auditdb

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core"
)

// appendRecord appends the Protocol Buffers encoding of a record. The library encodes maps by reflection, which takes longer than
// all other work on a record together.
func appendRecord(b []byte, r *core.Record) []byte {
	numbers := [...]uint64{
		1: r.Seq, 2: r.Revision, 3: uint64(r.Ordinal), 4: uint64(r.Kind), 9: r.Session, 10: r.Term, 11: r.Fence,
		15: uint64(r.WallNs), 16: uint64(r.IssuedWallNs), 21: uint64(r.SilentNs), 22: uint64(r.LeaseNs), 24: uint64(r.WantedNs),
	}
	texts := [len(numbers)]string{
		5: r.Scope, 6: r.ScopeKind, 8: r.MemberId, 12: r.Reason, 13: r.CorrelationId, 14: r.Actor,
		17: string(r.PrevHash), 18: string(r.Hash), 19: r.Why, 20: r.Subject, 23: r.Address,
	}
	const labels = 7
	for field := range protowire.Number(len(numbers)) {
		switch {
		case field == labels:
			for key, value := range r.Labels {
				size := 2 + protowire.SizeBytes(len(key)) + protowire.SizeBytes(len(value))
				b = protowire.AppendVarint(protowire.AppendTag(b, labels, protowire.BytesType), uint64(size))
				b = appendText(appendText(b, 1, key), 2, value)
			}
		case numbers[field] != 0:
			b = protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), numbers[field])
		case texts[field] != "":
			b = appendText(b, field, texts[field])
		}
	}
	return append(b, r.ProtoReflect().GetUnknown()...)
}

func appendText(b []byte, field protowire.Number, text string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), text)
}
