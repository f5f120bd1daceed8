package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// The indexes by trait find the same stands and vacancies as a comparison with every selector.
func TestTraitsAgreeWithSelectors(t *testing.T) {
	labels := rapid.MapOf(rapid.SampledFrom([]string{"region", "tenant", core.LabelNamespace}), rapid.SampledFrom([]string{"", "a", "b"}))
	rapid.Check(t, func(t *rapid.T) {
		known, vacant := newSlates(), newVacancies()
		var stands []stander
		var scopes []*scope
		for i := range rapid.IntRange(0, 12).Draw(t, "scopes") {
			spec := &logpb.ScopeSpec{Id: fmt.Sprint("s", i), Kind: rapid.SampledFrom([]string{"job", "queue"}).Draw(t, "kind"), Labels: labels.Draw(t, "labels")}
			scopes = append(scopes, &scope{Scope: &logpb.Scope{Spec: spec}, traits: traitsOf(spec)})
			vacant.add(scopes[i])
		}
		for i := range rapid.IntRange(0, 20).Draw(t, "stands") {
			sel := &logpb.Selector{
				Id: rapid.SampledFrom([]string{"", "", "", "s0", "s1"}).Draw(t, "id"), Kind: rapid.SampledFrom([]string{"", "job", "queue"}).Draw(t, "kind"),
				Namespace: rapid.SampledFrom([]string{"", "", "a"}).Draw(t, "namespace"), Labels: labels.Draw(t, "labels"),
			}
			x := stander{session: &session{Session: &logpb.Session{Id: rapid.Uint64Range(1, 5).Draw(t, "session")}}, stand: &logpb.Stand{Selector: sel}}
			known.enter(x.session, x.stand)
			stands = append(stands, x)
			if i%3 == 2 { // remove one
				gone := rapid.IntRange(0, len(stands)-1).Draw(t, "gone")
				known.leave(stands[gone].session, stands[gone].stand)
				stands = slices.Delete(stands, gone, gone+1)
			}
		}
		for i, sc := range scopes {
			if i%4 == 3 {
				vacant.remove(sc)
			}
		}
		selects := func(sel *logpb.Selector, spec *logpb.ScopeSpec) bool {
			fits := (sel.Id == "" || sel.Id == spec.Id) && (sel.Kind == "" || sel.Kind == spec.Kind) && (sel.Namespace == "" || sel.Namespace == spec.Labels[core.LabelNamespace])
			for k, v := range sel.Labels {
				has, ok := spec.Labels[k]
				fits = fits && ok && has == v
			}
			return fits
		}
		for i, sc := range scopes {
			found := 0
			for _, l := range known.selecting(sc) {
				found += len(l.stands)
				for _, x := range l.stands {
					if !selects(x.stand.Selector, sc.Spec) {
						t.Fatalf("%v does not select %v", x.stand, sc.Spec)
					}
				}
			}
			want := 0
			for _, x := range stands {
				if selects(x.stand.Selector, sc.Spec) {
					want++
				}
				if i%4 != 3 && selects(x.stand.Selector, sc.Spec) != slices.Contains(vacant.selected(x.stand.Selector, 99), sc) {
					t.Fatalf("%v selects %v: the vacancies found are %v", x.stand, sc.Spec, vacant.selected(x.stand.Selector, 99))
				}
			}
			if found != want {
				t.Fatalf("%d stands found for %v, want %d", found, sc.Spec, want)
			}
		}
	})
}

// idle returns a registry with vacant shards that nobody can lead, and members that lead one job
// each and have 16 stands each. Two more members stand for the scope "handed".
func idle(t testing.TB, shards, members int) *Registry {
	g := New(0)
	apply(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	specs := []*logpb.ScopeSpec{coretest.Spec("handed")}
	for i := range shards {
		specs = append(specs, coretest.LongSpec(i))
	}
	for i := range members {
		specs = append(specs, coretest.Spec(fmt.Sprint("job-", i)))
	}
	for some := range slices.Chunk(specs, core.MaxScopesPerCmd) {
		apply(t, g, &logpb.Command{RequestId: some[0].Id, Base: g.state.Revision, Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: some}}})
	}
	for i := range members + 2 {
		o := &logpb.OpenSession{MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: int64(time.Second)}
		for s := range 15 {
			o.Stands = append(o.Stands, &logpb.Stand{Selector: &logpb.Selector{Kind: core.KindShard, Labels: map[string]string{"room": fmt.Sprint(i, "-", s)}}})
		}
		own := &logpb.Selector{Id: fmt.Sprint("job-", i)}
		if i >= members {
			own = &logpb.Selector{Id: "handed"}
		}
		o.Stands = append(o.Stands, &logpb.Stand{Selector: own})
		apply(t, g, &logpb.Command{RequestId: fmt.Sprint("o", i), Base: g.state.Revision, Kind: &logpb.Command_OpenSession{OpenSession: o}})
	}
	return g
}

// The cost of a command does not depend on the number of other sessions and vacancies.
func TestTheCostOfACommandIsBounded(t *testing.T) {
	g := idle(t, 10_000, 1000)
	resign := func() *logpb.Command {
		tok, _ := g.Token("handed")
		return &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(tok.Session), GivenUp: []*logpb.Leadership{{Scope: "handed", Fence: tok.Fence}}}}}
	}
	cordon := func(member string, on bool) func() *logpb.Command {
		return func() *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member, Cordoned: on}}}
		}
	}
	observe := func(health core.Health) func() *logpb.Command {
		return func() *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: []*logpb.Observation{Observation{MemberID: "m1", Health: health}.Proto()}}}}
		}
	}
	declare := func() *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{coretest.Spec("one-more")}}}}
	}
	for i, c := range []struct {
		what string
		make func() *logpb.Command
	}{
		{"resign", resign},
		{"transfer", func() *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "handed", Reason: core.AskTransfer}}}
		}},
		{"resign when asked", resign},
		{"declare a scope", declare},
		{"declare it again", declare},
		{"cordon a member", cordon("m1", true)},
		{"lift the cordon", cordon("m1", false)},
		{"lift a cordon that is not there", cordon("nobody", false)},
		{"a member is called dead", observe(core.HealthDead)},
		{"it is alive", observe(core.HealthAlive)},
		{"retire a vacant scope", func() *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"one-more"}}}}
		}},
		{"a leader closes its session", func() *logpb.Command {
			tok, _ := g.Token("job-1")
			return &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(tok.Session)}}}
		}},
		{"somebody takes its place", func() *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "new", Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "job-1"}}}}}}
		}},
	} {
		command, before := c.make(), g.examined
		command.RequestId, command.Base = fmt.Sprint("c", i), g.state.Revision
		if r := apply(t, g, command).Results[0]; r.Code != "" {
			t.Errorf("%s: %v", c.what, r)
		}
		if n := g.examined - before; n > 3 {
			t.Errorf("%s: %d vacancies and candidates were looked at", c.what, n)
		}
	}
	for _, scope := range []string{"handed", "job-1"} {
		if _, led := g.Token(scope); !led {
			t.Errorf("%s is vacant", scope)
		}
	}
}

// When the leader of many scopes dies, the stands for them are ranked once, not for every scope.
func TestTheCostOfADeathIsBounded(t *testing.T) {
	const scopes, members = 2000, 200
	g := registryOf(t, scopes, members, true)
	before := g.examined
	out, err := g.Apply(g.state.Revision+1, 1, expiry(t, 1))
	if err != nil || len(out.Records) != 2*scopes {
		t.Fatal(err, len(out.Records))
	}
	if n := g.examined - before; n > 2*scopes+members {
		t.Errorf("%d vacancies and candidates were looked at", n)
	}
}
