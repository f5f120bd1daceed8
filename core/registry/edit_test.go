package registry

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core/logpb"
)

// A field that is new to scopes must not be lost with the next change of one.
func TestCloneScopeCopiesEveryField(t *testing.T) {
	copiesEveryField(t, &logpb.Scope{}, cloneScope)
}

func TestCloneSessionCopiesEveryField(t *testing.T) {
	copiesEveryField(t, &logpb.Session{}, cloneSession)
}

func copiesEveryField[M proto.Message](t *testing.T, s M, clone func(M) M) {
	t.Helper()
	m := s.ProtoReflect()
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if f.IsList() {
			m.Mutable(f).List().Append(m.Mutable(f).List().NewElement())
			continue
		}
		if f.IsMap() {
			m.Mutable(f).Map().Set(f.MapKey().Default().MapKey(), m.Mutable(f).Map().NewValue())
			continue
		}
		switch f.Kind() {
		case protoreflect.MessageKind:
			m.Mutable(f)
		case protoreflect.EnumKind:
			m.Set(f, protoreflect.ValueOfEnum(1))
		case protoreflect.BoolKind:
			m.Set(f, protoreflect.ValueOfBool(true))
		case protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString("x"))
		case protoreflect.Int64Kind:
			m.Set(f, protoreflect.ValueOfInt64(1))
		case protoreflect.Uint32Kind:
			m.Set(f, protoreflect.ValueOfUint32(1))
		default:
			m.Set(f, protoreflect.ValueOfUint64(1))
		}
	}
	if c := clone(s); !proto.Equal(c, s) {
		t.Errorf("%v, want %v", c, s)
	}
}
