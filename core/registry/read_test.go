package registry

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestReadsOfASession(t *testing.T) {
	g := New(0)
	apply := func(index uint64, id string, c *logpb.Command) *core.Result {
		t.Helper()
		c.RequestId = id
		if err := CompleteCommand(c); err != nil {
			t.Fatal(err)
		}
		payload, err := proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{c}})
		if err != nil {
			t.Fatal(err)
		}
		out, err := g.Apply(index, 1, payload)
		if err != nil || out.Results[0].Code != "" {
			t.Fatal(out, err)
		}
		return out.Results[0]
	}
	apply(1, "b", &logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	apply(2, "d", &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: "z"}, {Id: "a"}}}}})
	if g.Reply("o") != nil || g.Reply("d") == nil {
		t.Error("what was answered is told wrong")
	}
	id := core.SessionID(apply(3, "o", &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", TtlNs: int64(core.DefaultTTL),
		Stands: []*logpb.Stand{{Selector: &logpb.Selector{}, Priority: 7}}}}}).Session)
	if g.Reply("o") == nil || g.LiveSessions("m") != 1 || g.LiveSessions("n") != 0 {
		t.Error("the session is not counted")
	}
	if s, live := g.Session(id); !live || len(s.Stands) != 1 || s.Stands[0].Priority != 7 {
		t.Errorf("session %v", s)
	}
	if leads := g.LedBy(id, 9); !slices.Equal(leads, []string{"a", "z"}) {
		t.Errorf("leads %v", leads)
	}
	apply(4, "x", &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id)}}})
	if _, live := g.Session(id); live || len(g.Tokens()) > 0 || g.LiveSessions("m") != 0 {
		t.Error("an ended session is still live or leads something")
	}
}

// FastMembers lists the leaders of scopes with FAST failover and their possible successors only.
func TestFastMembers(t *testing.T) {
	b := newRegistryBench(t)
	if got := b.g.FastMembers(); len(got) > 0 {
		t.Errorf("of an empty registry: %v", got)
	}
	stand := func(member string, sel *logpb.Selector) {
		b.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, Weight: 1, TtlNs: int64(core.DefaultTTL), Stands: []*logpb.Stand{{Selector: sel}}}}})
	}
	stand("leader", &logpb.Selector{Id: "shard/x/1"})
	fast, slow := coretest.Spec("shard/x/1"), coretest.Spec("shard/y/1")
	fast.Failover = logpb.ScopeSpec_FAILOVER_FAST
	b.do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{fast, slow}}}})
	stand("by-kind", &logpb.Selector{Kind: core.KindShard})
	stand("by-namespace", &logpb.Selector{Namespace: "x"})
	stand("elsewhere", &logpb.Selector{Namespace: "y"})
	stand("other-id", &logpb.Selector{Id: "shard/x/2"})
	stand("other-kind", &logpb.Selector{Kind: core.KindCustom})
	b.do(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 1, Selector: &logpb.Selector{Id: "shard/x/1"}}}})
	if got := b.g.FastMembers(); !slices.Equal(got, []string{"by-kind", "by-namespace", "leader"}) {
		t.Errorf("%v", got)
	}
}

// Each reason for a vacancy is explained.
func TestVacancies(t *testing.T) {
	b := newRegistryBench(t)
	why := func() Vacancy {
		t.Helper()
		scopes := b.g.Scopes()
		b.g.ExplainVacancies(scopes)
		if scopes[0].Led {
			t.Fatal("somebody leads it")
		}
		return scopes[0].Vacancy
	}
	b.declare("s")
	if got := why(); got != (Vacancy{Reason: VacantNobodyStands}) {
		t.Errorf("nobody there: %v", got)
	}
	b.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m", Cordoned: true}}})
	b.open("m")
	if got := why(); got != (Vacancy{Reason: VacantCordoned, MemberID: "m"}) {
		t.Errorf("cordoned: %v", got)
	}
	b.do(&logpb.Command{Kind: &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: []*logpb.Observation{
		{MemberId: "m", Health: logpb.Observation_HEALTH_ALIVE, Unsupported: true}}}}})
	b.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m"}}})
	if got := why(); got != (Vacancy{Reason: "unsupported", MemberID: "m"}) {
		t.Errorf("of a version that the mesh does not work with: %v", got)
	}

	b = &registryBench{t: t, g: New(0)}
	b.do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}, FormationMembers: 2}}})
	b.declare("s")
	b.open("m")
	if got := why(); got != (Vacancy{Reason: VacantForming}) {
		t.Errorf("forming: %v", got)
	}
}
