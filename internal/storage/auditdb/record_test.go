package auditdb

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
)

func TestEveryFieldOfARecordIsStored(t *testing.T) {
	want := &core.Record{Labels: map[string]string{"empty": "", "long": strings.Repeat("é", 120)}}
	m := want.ProtoReflect()
	m.SetUnknown([]byte{0xf8, 0x07, 1})
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if f.Name() == "labels" {
			continue
		}
		m.Set(f, protoreflect.ValueOf(map[protoreflect.Kind]any{
			protoreflect.Uint64Kind: uint64(i) + 1<<63, protoreflect.Uint32Kind: uint32(i), protoreflect.Int64Kind: -int64(i),
			protoreflect.StringKind: string(f.Name()), protoreflect.BytesKind: []byte{0xff, byte(i)},
		}[f.Kind()]))
	}
	got := &core.Record{}
	if err := proto.Unmarshal(appendRecord(nil, want), got); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
