package views

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// Field numbers of ResignRequest. Release 0.2 reused the numbers that scope and fence_token had in 0.1.
const (
	attachResign       protowire.Number = 6 // in AttachRequest
	oldScope, oldFence protowire.Number = 5, 6
	newScope           protowire.Number = 8 // fence_token follows it, as it did then
)

// UpgradeResign rewrites, in place, an encoded resignation of 0.1 to the current field numbers. v is
// the message that data will be decoded into. Other data is left unchanged.
//
// The two forms cannot be confused. Field 6 is a nonzero integer in every valid request of 0.1, and
// a list of strings in later releases, so its wire type differs.
func UpgradeResign(data []byte, v any) {
	switch v.(type) {
	case *controlpb.AttachRequest:
		eachField(data, func(number protowire.Number, kind protowire.Type, _, value []byte) {
			if number == attachResign && kind == protowire.BytesType {
				resign, _ := protowire.ConsumeBytes(value)
				UpgradeResign(resign, (*controlpb.ResignRequest)(nil))
			}
		})
	case *controlpb.ResignRequest:
		old := false
		eachField(data, func(number protowire.Number, kind protowire.Type, _, _ []byte) {
			old = old || number == oldFence && kind == protowire.VarintType
		})
		eachField(data, func(number protowire.Number, kind protowire.Type, tag, _ []byte) {
			if old && len(tag) == 1 && (number == oldScope || number == oldFence) {
				tag[0] = byte(protowire.EncodeTag(number-oldScope+newScope, kind))
			}
		})
	}
}

// eachField calls f with each field of an encoded message, up to the first malformed one.
func eachField(data []byte, f func(number protowire.Number, kind protowire.Type, tag, value []byte)) {
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return // the decoder reports it
		}
		_, _, tag := protowire.ConsumeTag(data)
		f(number, kind, data[:tag], data[tag:size])
		data = data[size:]
	}
}
