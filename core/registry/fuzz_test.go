package registry

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// Any bytes from a log, a peer or a client lead to an error or an effect, never to a panic. The
// state after an effect can be saved and restored.

func FuzzApply(f *testing.F) {
	for _, what := range []string{"kind-of-command", "field-of-entry", "field-of-selector", "failover-mode", "kind-of-decision"} {
		f.Add(coretest.NewerPayload(f, what))
	}
	f.Add([]byte{})
	f.Add([]byte{0xff, 0x01})
	for _, c := range []*logpb.Command{
		coretest.Declare("d", "s", "s"),
		{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", Replaces: 1, Stands: []*logpb.Stand{{Priority: -1}}}}},
		{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: 1, Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: 1}}},
		{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: ^uint64(0), Kind: logpb.KeeperDecision_KIND_NOTE, Session: 1, AgeNs: -1}}},
		{RequestId: "r", Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "s", Fence: 1}}}}},
		{RequestId: "t", Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "s", ToMember: "b", Reason: "retire"}}},
		{RequestId: "x", Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"s", "s"}}}},
		{RequestId: "c", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "a", Cordoned: true, Drain: true}}},
		{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{0, 0, 7}, FormationMembers: 9}}},
	} {
		f.Add(coretest.MustMarshal(f, &logpb.Entry{Commands: []*logpb.Command{c, c}}))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		g := New(0)
		apply(t, g, coretest.Declare("declared", "s", "t"))
		for _, line := range []string{"open a stands=custom", "open b stands=custom", "transfer s to=b"} {
			l := coretest.Parse(t, line)
			c := coretest.Commands[l.Verb](l)
			c.RequestId = line
			apply(t, g, c)
		}
		before := g.Hash()
		if _, err := g.Apply(g.state.Revision+1, 1, payload); err != nil {
			if g.Hash() != before {
				t.Fatal("an entry that was refused changed the state")
			}
			return
		}
		restoreCopy(t, g)
	})
}

func FuzzRestore(f *testing.F) {
	g := New(0)
	apply(f, g, coretest.Declare("d", "s", "shard/x/1"))
	f.Add(coretest.MustMarshal(f, g.Snapshot()))
	f.Add(coretest.MustMarshal(f, New(0).Snapshot()))
	f.Add(coretest.MustMarshal(f, &logpb.State{Format: stateFormat, Scopes: []*logpb.Scope{{}}, Replies: []*logpb.Reply{{}}}))
	f.Add([]byte("noise"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := &logpb.State{}
		if proto.Unmarshal(data, s) != nil {
			return
		}
		restored, err := Restore(s, 0)
		if err != nil {
			return
		}
		apply(t, restored, coretest.Declare("after", "after"))
		restored.Tokens()
		restored.PlanRebalance()
		if _, err := EncodeSnapshot(restored.Snapshot()); err != nil {
			t.Fatal(err)
		}
	})
}

func FuzzParseCursor(f *testing.F) {
	for _, s := range []string{"1.0", "18446744073709551615.4294967295", "01.1", "+1.1", "1.", ".1", "1.4294967296", "", "1.1.1", "-0.0"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		c, err := core.ParseCursor(s)
		if err == nil && c.String() != s {
			t.Fatalf("%q was read as %v", s, c)
		}
	})
}

func FuzzParseScopeID(f *testing.F) {
	for _, s := range []string{core.GlobalControl, "shard/x/1", "shard/x", "a//b", "/", "", "ä", "a b", "shard"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if core.ParseScopeID(s) != nil {
			return
		}
		spec := &logpb.ScopeSpec{Id: s}
		err := core.CompleteSpec(spec)
		if err != nil || spec.Kind == "" || len(s) > core.MaxScopeID {
			t.Fatalf("%q is a scope id, but %v of kind %q", s, err, spec.GetKind())
		}
		if !hasAll(spec, traitsAsked(&logpb.Selector{Id: s})) {
			t.Fatalf("a selector for %q does not select it", s)
		}
	})
}
