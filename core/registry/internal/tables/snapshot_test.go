package tables

import (
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// A new field of the scope message must survive the next edit of a scope.
func TestCloneScopeCopiesEveryField(t *testing.T) {
	copiesEveryField(t, &logpb.Scope{}, CloneScope)
}

func TestCloneSessionCopiesEveryField(t *testing.T) {
	copiesEveryField(t, &logpb.Session{}, CloneSession)
}

func TestCloneJobAndCloneRunCopyEveryField(t *testing.T) {
	copiesEveryField(t, &logpb.Job{}, CloneJob)
	copiesEveryField(t, &logpb.Run{}, CloneRun)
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

func TestWithoutLabelsKeepsEveryOtherField(t *testing.T) {
	r := &core.Record{Labels: map[string]string{"key": "value"}}
	for field, v := range reflect.ValueOf(r).Elem().Fields() {
		switch {
		case !field.IsExported() || field.Name == "Labels":
		case v.CanInt():
			v.SetInt(1)
		case v.CanUint():
			v.SetUint(1)
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		default:
			v.Set(reflect.ValueOf("text").Convert(field.Type))
		}
	}
	got := withoutLabels(r)
	r.Labels = nil
	if !proto.Equal(got, r) {
		t.Errorf("got {%v}, want {%v}", got, r)
	}
}

func TestSpecSizeCoversEveryField(t *testing.T) {
	spec := coretest.LongSpec(1)
	spec.Labels["empty"], spec.Labels["long"] = "", strings.Repeat("x", core.MaxLabelValue)
	spec.Failover, spec.Placement = logpb.ScopeSpec_FAILOVER_FAST, &logpb.Placement{Spread: true}
	for m, i := spec.ProtoReflect(), 0; i < m.Descriptor().Fields().Len(); i++ {
		if f := m.Descriptor().Fields().Get(i); !m.Has(f) {
			t.Errorf("set %s here, and add it to SpecSize", f.Name())
		}
	}
	if got, want := SpecSize(spec), proto.Size(spec); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}
