package sim

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// playedRegistry returns the registry at the end of a short run, and the mirror that has followed it.
func playedRegistry(t *testing.T) (*registry.Registry, *mirror) {
	t.Helper()
	s := named(t, "hand-over")
	s.Faults = nil
	if err := s.Lengthen(8 * sec); err != nil {
		t.Fatal(err)
	}
	w := newWorld(Options{Seed: 1, Scenario: s})
	var g *registry.Registry
	w.At(int64(s.Duration), func() { g = w.replicas[0].core.Registry() })
	if r := w.play(); len(r.Violations) > 0 {
		t.Fatal(r.Violations)
	}
	return g, &w.checks.mirrors[0]
}

func hashOf(g *registry.Registry) [32]byte {
	_, hash := new(mirror).update(g)
	return hash
}

func TestMirrorHashDependsOnlyOnTheState(t *testing.T) {
	g, m := playedRegistry(t)
	restored, err := registry.Restore(proto.CloneOf(g.Snapshot()), 0)
	if err != nil {
		t.Fatal(err)
	}
	slices.Reverse(restored.State().Scopes)
	if diff, hash := m.update(g); hash != hashOf(restored) || len(diff.scopes) > 0 || diff.sessions {
		t.Errorf("hash %x after many updates, %x of a restored copy; difference %+v", hash, hashOf(restored), diff)
	}
}

func TestMirrorHashCoversEveryNumber(t *testing.T) {
	g, m := playedRegistry(t)
	s, before := g.State(), hashOf(g)
	for _, part := range []proto.Message{s, s.Scopes[3], s.Sessions[1], s.Replies[2], s.Replies[2].Result} {
		message := part.ProtoReflect()
		for i := range message.Descriptor().Fields().Len() {
			f := message.Descriptor().Fields().Get(i)
			if f.Kind() != protoreflect.Uint64Kind || f.IsList() {
				continue
			}
			had := message.Get(f)
			message.Set(f, protoreflect.ValueOfUint64(had.Uint()+1))
			if hashOf(g) == before {
				t.Errorf("the hash ignores %s", f.FullName())
			}
			if _, top := part.(*logpb.State); !top && m.intact() {
				t.Errorf("a change of %s in place goes unnoticed", f.FullName())
			}
			message.Set(f, had)
		}
	}
	slices.Reverse(s.Replies)
	if hashOf(g) == before {
		t.Error("the hash ignores the order of the replies")
	}
}
