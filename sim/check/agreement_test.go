package check

import (
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
)

func TestSameRecordComparesEveryField(t *testing.T) {
	fields := (&core.Record{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f, r := fields.Get(i), &core.Record{}
		if f.IsMap() {
			r.ProtoReflect().Mutable(f).Map().Set(protoreflect.ValueOf("k").MapKey(), protoreflect.ValueOf("v"))
		} else {
			r.ProtoReflect().Set(f, protoreflect.ValueOf(map[protoreflect.Kind]any{
				protoreflect.Uint64Kind: uint64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Int64Kind: int64(1),
				protoreflect.StringKind: "x", protoreflect.BytesKind: []byte("x"),
			}[f.Kind()]))
		}
		if sameRecord(r, &core.Record{}) || !sameRecord(r, r) {
			t.Errorf("sameRecord must compare the field %s", f.Name())
		}
	}
}
