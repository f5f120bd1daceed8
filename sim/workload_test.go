package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core/logpb"
)

// unusedInCommands are parts of the schema that only the registry's state or direct mode uses.
var unusedInCommands = []string{"Node.stage", "Node.replaces", "Node.correlation_id", "Node.actor", "Node.why", "Stand.since", "JumpFence.suspend"}

// unsent holds the fields and enum values that commands can have, and that no command in a log has had yet.
type unsent map[protoreflect.FullName]bool

func everythingUnsent() unsent {
	u := unsent{}
	u.add((&logpb.Command{}).ProtoReflect().Descriptor())
	return u
}

func (u unsent) add(m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if u[f.FullName()] || slices.Contains(unusedInCommands, string(m.Name()+"."+f.Name())) {
			continue
		}
		u[f.FullName()] = true
		if e := f.Enum(); e != nil {
			for v := 1; v < e.Values().Len(); v++ { // the first value means that the field is not set
				u[e.Values().Get(v).FullName()] = true
			}
		}
		if f.Message() != nil && !f.IsMap() {
			u.add(f.Message())
		}
	}
}

// sent removes what a message holds.
func (u unsent) sent(m protoreflect.Message) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		delete(u, f.FullName())
		switch {
		case f.IsMap():
		case f.Enum() != nil && !f.IsList():
			delete(u, f.Enum().Values().ByNumber(v.Enum()).FullName())
		case f.Message() != nil && f.IsList():
			for i := range v.List().Len() {
				u.sent(v.List().Get(i).Message())
			}
		case f.Message() != nil:
			u.sent(v.Message())
		}
		return true
	})
}

// sentIn removes what the committed commands of a run hold.
func (u unsent) sentIn(w *World) {
	for _, c := range w.checks.chronicle.AllCommands() {
		u.sent(c.ProtoReflect())
	}
}

func (u unsent) names() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(u)) {
		names = append(names, strings.TrimPrefix(string(name), "omnirelay.leadership.log.v1."))
	}
	return names
}

func TestUnsentFieldsAreFound(t *testing.T) {
	u := everythingUnsent()
	u.sent(commandOf(&logpb.Resign{GivenUp: []*logpb.Leadership{{Fence: 1}}}).ProtoReflect())
	for name, want := range map[string]bool{"Leadership.fence": false, "Leadership.scope": true, "WriteLease.ACTION_TAKE": true} {
		if got := slices.Contains(u.names(), name); got != want {
			t.Errorf("%s is unsent: %v, want %v", name, got, want)
		}
	}
}

func TestEveryKindOfCommandIsSentInvalid(t *testing.T) {
	kinds := (&logpb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i).Message()
		listed := slices.ContainsFunc(invalidCommands, func(c invalidCommand) bool { return c.kind.ProtoReflect().Descriptor() == kind })
		if !listed && kind.Fields().Len() > 0 {
			t.Errorf("the workload never sends an invalid %s; add one to invalidCommands", kind.Name())
		}
	}
}
