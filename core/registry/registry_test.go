package registry_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// TestRegistryStories runs the scenario tests in testdata/registry. To regenerate their output, run
//
//	go test ./core/registry -run Stories -rewrite
//
// and review the difference: it shows what changes for users.
//
//	entry [term=N]        apply one log entry; each line is a command (see coretest.Commands)
//	state                 scopes and sessions
//	view N                the full view of session N
//	drains                the moves that drains need now
//	moves [limit=N]       the moves of a rebalance
//	snapshot              continue with a registry restored from its encoded snapshot
//	window limit=N        keep only N replies
//	understand version=N  continue with a build that understands version N
//	unknown WHAT          apply an entry with a newer schema
func TestRegistryStories(t *testing.T) {
	datadriven.Walk(t, "testdata/registry", func(t *testing.T, path string) {
		s := &registrytest.Story{Reg: registry.New(0), Term: 1}
		datadriven.RunTest(t, path, s.Run)
	})
}

func TestReadsOfASession(t *testing.T) {
	g := registry.New(0)
	applyEntry := func(index uint64, id string, c *logpb.Command) *core.Result {
		t.Helper()
		c.RequestId = id
		if err := registry.CompleteCommand(c); err != nil {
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
	applyEntry(1, "b", &logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	applyEntry(2, "d", &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: "z"}, {Id: "a"}}}}})
	if g.Reply("o") != nil || g.Reply("d") == nil {
		t.Error("what was answered is told wrong")
	}
	id := core.SessionID(applyEntry(3, "o", &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", TtlNs: int64(core.DefaultTTL),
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
	applyEntry(4, "x", &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id)}}})
	if _, live := g.Session(id); live || len(g.Tokens()) > 0 || g.LiveSessions("m") != 0 {
		t.Error("an ended session is still live or leads something")
	}
}

// FastMembers lists the leaders of scopes with FAST failover and their possible successors only.
func TestFastMembers(t *testing.T) {
	b := registrytest.NewFixture(t)
	if got := b.Reg.FastMembers(); len(got) > 0 {
		t.Errorf("of an empty registry: %v", got)
	}
	stand := func(member string, sel *logpb.Selector) {
		b.Do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, Weight: 1, TtlNs: int64(core.DefaultTTL), Stands: []*logpb.Stand{{Selector: sel}}}}})
	}
	stand("leader", &logpb.Selector{Id: "shard/x/1"})
	fast, slow := coretest.Spec("shard/x/1"), coretest.Spec("shard/y/1")
	fast.Failover = logpb.ScopeSpec_FAILOVER_FAST
	b.Do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{fast, slow}}}})
	stand("by-kind", &logpb.Selector{Kind: core.KindShard})
	stand("by-namespace", &logpb.Selector{Namespace: "x"})
	stand("elsewhere", &logpb.Selector{Namespace: "y"})
	stand("other-id", &logpb.Selector{Id: "shard/x/2"})
	stand("other-kind", &logpb.Selector{Kind: core.KindCustom})
	b.Do(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 1, Selector: &logpb.Selector{Id: "shard/x/1"}}}})
	if got := b.Reg.FastMembers(); !slices.Equal(got, []string{"by-kind", "by-namespace", "leader"}) {
		t.Errorf("%v", got)
	}
}

// Each reason for a vacancy is explained.
func TestVacancies(t *testing.T) {
	b := registrytest.NewFixture(t)
	why := func() registry.Vacancy {
		t.Helper()
		scopes := b.Reg.Scopes()
		b.Reg.ExplainVacancies(scopes)
		if scopes[0].Led {
			t.Fatal("somebody leads it")
		}
		return scopes[0].Vacancy
	}
	b.Declare("s")
	if got := why(); got != (registry.Vacancy{Reason: registry.VacantNobodyStands}) {
		t.Errorf("nobody there: %v", got)
	}
	b.Do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m", Cordoned: true}}})
	b.Open("m")
	if got := why(); got != (registry.Vacancy{Reason: registry.VacantCordoned, MemberID: "m", Session: 1}) {
		t.Errorf("cordoned: %v", got)
	}
	b.Do(&logpb.Command{Kind: &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: []*logpb.Observation{
		{MemberId: "m", Health: logpb.Observation_HEALTH_ALIVE, Unsupported: true}}}}})
	b.Do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m"}}})
	if got := why(); got != (registry.Vacancy{Reason: "unsupported", MemberID: "m", Session: 1}) {
		t.Errorf("of a version that the mesh does not work with: %v", got)
	}

	b = &registrytest.Fixture{T: t, Reg: registry.New(0)}
	b.Do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}, FormationMembers: 2}}})
	b.Declare("s")
	b.Open("m")
	if got := why(); got != (registry.Vacancy{Reason: registry.VacantForming}) {
		t.Errorf("forming: %v", got)
	}
}

func TestAJumpGoesAboveATokenThatEqualsTheClock(t *testing.T) {
	const clock = 1 << 40
	for above, want := range map[uint64]uint64{clock - 1: clock, clock: clock + registry.JumpAhead, clock + 1: clock + 1 + registry.JumpAhead} {
		if got := registry.JumpTo(above, clock<<10); got != want {
			t.Errorf("above %d: got %d, want %d", above, got, want)
		}
	}
}
