package apply_test

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// An inconsistent state stops the replica at the next entry that touches it, and the error names
// it.
func TestAnInconsistentRegistryStops(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(*registry.Registry)
		want   string
	}{
		"a leader that is gone":       {func(g *registry.Registry) { delete(registrytest.Machine(g).Sessions, 1) }, `scope "s" is led by session 1, which is not live`},
		"a leader that does not know": {func(g *registry.Registry) { delete(registrytest.Machine(g).Sessions[1].Leads, "s") }, `scope "s" is led by session 1, which does not list it`},
		"a fence that comes again":    {func(g *registry.Registry) { registrytest.Machine(g).State.NextFence = 1 }, `scope "s" has fence 1, but the next one to be given is 1`},
		"a session that comes again":  {func(g *registry.Registry) { registrytest.Machine(g).State.NextSession = 1 }, "session 1 exists, but the next one to be opened is 1"},
		"a vacancy that is led":       {func(g *registry.Registry) { registrytest.Machine(g).Vacant.Add(registrytest.Machine(g).Scopes["s"]) }, "2 scopes are led or vacant, but there are 1"},
		"a member without session":    {func(g *registry.Registry) { delete(registrytest.Machine(g).SessionsByMember, "a") }, `member "a" does not list its session 1`},
		"a candidate that is barred":  {func(g *registry.Registry) { registrytest.Machine(g).State.Cordoned["a"] = true }, `session 1 may be elected although member "a" may not`},
	} {
		t.Run(name, func(t *testing.T) {
			b := registrytest.NewFixture(t)
			b.Declare("s")
			b.Open("a")
			g := b.Reg
			c.damage(g)
			payload := coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{{
				RequestId: "t", Base: registrytest.Machine(g).State.Revision, Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "s", Reason: core.AskTransfer}},
			}}})
			if _, err := g.Apply(registrytest.Machine(g).State.Revision+1, 1, payload); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

// Mutating bytes rarely produces a given kind of command, so these tests build messages from the schema. Any field may be absent.

func TestNoCommandOfTheSchemaPanics(t *testing.T) {
	kinds := (&logpb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		g := registry.New(0)
		if seed%4 > 0 {
			populate(t, g, 4+uint32(seed/4)%(registry.ProtocolVersion-3))
		}
		for _, i := range random.Perm(kinds.Len()) {
			c := &logpb.Command{RequestId: fmt.Sprint("r", i)}
			fillAtRandom(random, c.ProtoReflect().Mutable(kinds.Get(i)).Message())
			var err error
			mustNotPanic(t, seed, c, func() {
				_, err = g.Apply(registrytest.Machine(g).State.Revision+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{c}}))
			})
			if err != nil { // a replica stops here
				g = registry.New(0)
			}
		}
	}
}

func TestNoSnapshotOfTheSchemaPanics(t *testing.T) {
	g := registry.New(0)
	populate(t, g, registry.ProtocolVersion)
	valid := g.Snapshot()
	fields := valid.ProtoReflect().Descriptor().Fields()
	for seed := range uint64(100 * fields.Len()) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := proto.CloneOf(valid)
		setAtRandom(random, s.ProtoReflect(), fields.Get(int(seed)%fields.Len()))
		mustNotPanic(t, seed, s, func() {
			if restored, err := registry.Restore(s, 0); err == nil {
				restored.Tokens()
				restored.PlanRebalance()
				restored.Snapshot()
			}
		})
	}
}

func TestACommandWithoutItsNodeIsRefused(t *testing.T) {
	for field, c := range map[string]*logpb.Command{
		"node": {Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{}}},
		"by":   {Kind: &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: "a"}}},
	} {
		if r := registrytest.ApplyCommand(t, registry.New(0), c).Results[0]; r.Field != field {
			t.Errorf("%v: got %v, want a refusal of the field %q", c, r, field)
		}
	}
}

func populate(t *testing.T, g *registry.Registry, version uint32) {
	t.Helper()
	registrytest.ApplyCommand(t, g, coretest.Declare("declared", "s", "shard/x/1"))
	for _, line := range []string{
		"bootstrap", fmt.Sprint("announce 1 version=", version), fmt.Sprint("activate version=", version),
		"open a stands=custom", "open b stands=shard",
	} {
		l := coretest.Parse(t, line)
		c := coretest.Commands[l.Verb](l)
		c.RequestId = line
		if r := registrytest.ApplyCommand(t, g, c).Results[0]; r.Code != "" {
			t.Fatalf("%s: %v", line, r)
		}
	}
}

func mustNotPanic(t *testing.T, seed uint64, input proto.Message, f func()) {
	t.Helper()
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("seed %d: %v\ninput: %v\n%s", seed, p, input, debug.Stack())
		}
	}()
	f()
}

func fillAtRandom(random *rand.Rand, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if random.IntN(3) > 0 {
			setAtRandom(random, m, fields.Get(i))
		}
	}
}

func setAtRandom(random *rand.Rand, m protoreflect.Message, f protoreflect.FieldDescriptor) {
	switch {
	case f.IsMap():
		entries := m.Mutable(f).Map()
		entries.Set(randomValue(random, f.MapKey(), nil).MapKey(), randomValue(random, f.MapValue(), entries.NewValue))
	case f.IsList():
		list := m.Mutable(f).List()
		for range 1 + random.IntN(2) {
			list.Append(randomValue(random, f, list.NewElement))
		}
	default:
		m.Set(f, randomValue(random, f, func() protoreflect.Value { return m.NewField(f) }))
	}
}

// randomValue prefers the names and numbers that populate uses.
func randomValue(random *rand.Rand, f protoreflect.FieldDescriptor, empty func() protoreflect.Value) protoreflect.Value {
	words := []string{"", "a", "b", "s", "s", "shard/x/1", "custom", "shard", "lease/x/y", "zone=a", "24h"}
	numbers := []int64{0, 1, 1, 2, 2, 3, 1e9, -1}
	word, number := words[random.IntN(len(words))], numbers[random.IntN(len(numbers))]
	switch f.Kind() {
	case protoreflect.MessageKind:
		v := empty()
		fillAtRandom(random, v.Message())
		return v
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(f.Enum().Values().Get(random.IntN(f.Enum().Values().Len())).Number())
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(word)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(word))
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(number%2 == 0)
	case protoreflect.Int32Kind:
		return protoreflect.ValueOfInt32(int32(number))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(number))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(number)
	default:
		return protoreflect.ValueOfUint64(uint64(number))
	}
}
