package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// registryBench is a registry to which commands are applied one by one.
type registryBench struct {
	t *testing.T
	g *Registry
	n int
}

func newRegistryBench(t *testing.T) *registryBench {
	b := &registryBench{t: t, g: New(0)}
	b.do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	return b
}

func (b *registryBench) do(c *logpb.Command) *core.Result {
	b.t.Helper()
	b.n++
	c.RequestId, c.Base = fmt.Sprint("r", b.n), b.g.Revision()
	out, err := b.g.Apply(b.g.Revision()+1, 1, coretest.MustMarshal(b.t, &logpb.Entry{Commands: []*logpb.Command{c}}))
	if err != nil {
		b.t.Fatal(err)
	}
	return out.Results[0]
}

func (b *registryBench) open(member string) core.SessionID {
	return core.SessionID(b.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: member, Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{}}},
	}}}).Session)
}

func (b *registryBench) declare(ids ...string) {
	d := &logpb.DeclareScopes{}
	for _, id := range ids {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: id})
	}
	c := &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}
	if err := CompleteCommand(c); err != nil {
		b.t.Fatal(err)
	}
	b.do(c)
}

func (b *registryBench) cordon(member string, on bool) {
	b.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member, Cordoned: on, Drain: on}}})
}

func (b *registryBench) transfer(t *logpb.Transfer) *core.Result {
	return b.do(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: t}})
}

// resign makes the leader of a scope give it up.
func (b *registryBench) resign(scope string) {
	token, _ := b.g.Token(scope)
	b.do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(token.Session), GivenUp: []*logpb.Leadership{{Scope: scope, Fence: token.Fence}}}}})
}

func (b *registryBench) asked() (scopes []string) {
	for _, s := range b.g.Scopes() {
		if s.Ask != nil {
			scopes = append(scopes, s.Spec.Id)
		}
	}
	return scopes
}

// A drain asks for a limited number of scopes at a time. An entry that gives some up asks for the
// next ones, also after a restart from a snapshot.
func TestADrainAsksInSlices(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	var ids []string
	for i := range 300 {
		ids = append(ids, fmt.Sprintf("s%03d", i))
	}
	b.declare(ids...)
	b.open("b")
	b.cordon("a", true)
	for round := 0; b.g.Member("a").Leads > 0; round++ {
		asked := b.asked()
		if len(asked) == 0 || len(asked) > drainSlice {
			t.Fatalf("after %d hand-overs %d scopes are asked for, want 1 to %d; a leads %d", round, len(asked), drainSlice, b.g.Member("a").Leads)
		}
		if round == 100 {
			g, err := Restore(b.g.Snapshot(), 0)
			if err != nil {
				t.Fatal(err)
			}
			b.g = g
		}
		b.resign(asked[len(asked)/2])
	}
	if asked := b.asked(); len(asked) > 0 || b.g.Member("b").Leads != 300 {
		t.Errorf("b leads %d of 300, asked for are %v", b.g.Member("b").Leads, asked)
	}
}

// A member that resigned a scope earlier, and still stands for it, can take it over again.
func TestADrainMovesToAMemberThatResignedBefore(t *testing.T) {
	b := newRegistryBench(t)
	b.open("b")
	b.declare("s")
	b.open("a")
	b.resign("s")
	b.cordon("a", true)
	if m := b.g.Member("a"); m.Stuck != 0 || len(b.asked()) != 1 {
		t.Errorf("a drain of a: %+v, asked for %v", m, b.asked())
	}
}

// A drain's request that arrives late is refused if the cordon was lifted or if an operator asked
// for the scope meanwhile.
func TestALateDrainIsRefused(t *testing.T) {
	for _, lifted := range []bool{true, false} {
		b := newRegistryBench(t)
		b.open("a")
		b.declare("s")
		b.cordon("a", true) // nobody else can lead the scope, so a is not asked yet
		b.open("b")
		moves, _ := b.g.PlanDrains(0)
		late := moves[0]
		if lifted {
			b.cordon("a", false)
		} else {
			b.transfer(&logpb.Transfer{Scope: "s", ToMember: "b", Reason: core.AskTransfer})
		}
		r := b.transfer(&logpb.Transfer{Scope: "s", Fence: late.Fence, Reason: core.AskDrain})
		if core.Code(r.Code) != core.CodeConflict {
			t.Errorf("lifted %v: %+v", lifted, r)
		}
		if s, _ := b.g.Scope("s"); lifted != (s.Ask == nil) || (s.Ask != nil && s.Ask.Reason != core.AskTransfer) {
			t.Errorf("lifted %v: asked %+v", lifted, s.Ask)
		}
	}
}

// A drain finds the one scope that can move among many that nobody else can lead.
func TestADrainFindsTheScopeThatCanMove(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	var ids []string
	for i := range 1000 {
		ids = append(ids, fmt.Sprintf("s%04d", i))
	}
	b.declare(ids...)
	for i := range 99 {
		member := fmt.Sprintf("m%02d", i)
		b.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: member, Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "s0999"}}},
		}}})
	}
	b.cordon("a", true)
	if asked := b.asked(); !slices.Equal(asked, []string{"s0999"}) {
		t.Fatalf("asked for %v", asked)
	}
}

// The time of a drain holds for all that the member is asked for, be it before the drain or during it.
func TestTheTimeOfADrainHoldsForEveryRequest(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	b.declare("before", "during", "sooner")
	b.open("b")
	b.transfer(&logpb.Transfer{Scope: "before", ToMember: "b", Reason: core.AskRebalance})
	b.transfer(&logpb.Transfer{Scope: "sooner", Reason: core.AskTransfer, WithinNs: new(int64(time.Second))})
	b.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "a", Cordoned: true, Drain: true, WithinNs: new(int64(time.Minute))}}})
	b.transfer(&logpb.Transfer{Scope: "during", ToMember: "b", Reason: core.AskTransfer})
	if late := b.g.Overdue(int64(time.Second), 10); len(late) != 1 || late[0].Scope != "sooner" {
		t.Errorf("overdue after a second: %v", late)
	}
	if late := b.g.Overdue(int64(time.Minute), 10); len(late) != 3 {
		t.Errorf("overdue after a minute: %v", late)
	}
	if s, _ := b.g.Scope("before"); s.Ask.To != "b" || s.Ask.Reason != core.AskRebalance {
		t.Errorf("the earlier request became %+v", s.Ask)
	}
}

// A drain postpones no request of somebody else, and the audit trail goes on naming who made it.
func TestADrainLeavesARequestToWhoMadeIt(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	b.declare("due", "open")
	b.open("b")
	at := func(d time.Duration, actor string, c *logpb.Command) {
		c.RequestId, c.Base, c.Actor = fmt.Sprint("at-", d), b.g.Revision(), actor
		if _, err := b.g.Apply(b.g.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{WallNs: int64(d), Commands: []*logpb.Command{c}})); err != nil {
			t.Fatal(err)
		}
	}
	at(0, "alice", &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "due", Reason: core.AskTransfer, WithinNs: new(int64(time.Minute))}}})
	at(time.Second, "alice", &logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"open"}}}})
	at(59*time.Second, "bob", &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "a", Cordoned: true, Drain: true, WithinNs: new(int64(50 * time.Second))}}})
	for id, until := range map[string]time.Duration{"due": time.Minute, "open": 109 * time.Second} {
		if ask := b.g.scopes[id].Ask; ask.Actor != "alice" || ask.UntilNs != int64(until) {
			t.Errorf("%s is asked for by %s until %v", id, ask.Actor, time.Duration(ask.UntilNs))
		}
	}
}
