package registry

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

const benchScopes = 10_000

// bigRegistry returns a registry with 10,000 scopes. If alone, session 1 leads all of them;
// otherwise they are spread over the members.
func bigRegistry(t testing.TB, members int, alone bool) *Registry {
	return registryOf(t, benchScopes, members, alone)
}

func registryOf(t testing.TB, scopes, members int, alone bool) *Registry {
	g := New(0)
	g.Limit(core.MaxViewBytes, Limits{Scopes: scopes, Sessions: members + 1})
	apply(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	apply(t, g, &logpb.Command{RequestId: "a", Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: ProtocolVersion}}})
	open := func(i int) {
		apply(t, g, &logpb.Command{RequestId: fmt.Sprint("o", i), Base: g.state.Revision, Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: core.KindShard}}},
		}}})
	}
	declareAll := func() {
		for i := 0; i < scopes; i += 1000 {
			d := &logpb.DeclareScopes{}
			for j := i; j < i+1000; j++ {
				d.Scopes = append(d.Scopes, coretest.LongSpec(j))
			}
			apply(t, g, &logpb.Command{RequestId: fmt.Sprint("d", i), Base: g.state.Revision, Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
		}
	}
	open(1)
	if alone {
		declareAll()
	}
	for i := 2; i <= members; i++ {
		open(i)
	}
	if !alone {
		declareAll()
	}
	return g
}

func expiry(t testing.TB, number uint64) []byte {
	return coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: number, Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: 1,
	}}}}})
}

// One entry takes all scopes from a dead member and elects successors for as many as it may.
func BenchmarkExpiryOfAMemberThatLeads10000(b *testing.B) {
	for _, members := range []int{3, 1000, core.MaxSessions} {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			snapshot, payload := bigRegistry(b, members, true).Snapshot(), expiry(b, 1)
			for b.Loop() {
				b.StopTimer()
				g := coretest.Must(Restore(proto.CloneOf(snapshot), 0))
				b.StartTimer()
				out, err := g.Apply(g.state.Revision+1, 1, payload)
				if err != nil || len(out.Records) != benchScopes+core.MaxElections || len(g.Tokens()) != core.MaxElections {
					b.Fatal(err, len(out.Records), len(g.Tokens()))
				}
			}
		})
	}
}

// Two members hand 200 scopes to each other with every entry, as members do that give up many.
func BenchmarkHandOver(b *testing.B) {
	g, request, done := bigRegistry(b, 2, true), 0, 0
	given := g.Tokens()[:core.MaxResigns]
	for b.Loop() {
		request++
		r := &logpb.Resign{Session: uint64(given[0].Session)}
		for _, tok := range given {
			r.GivenUp = append(r.GivenUp, &logpb.Leadership{Scope: tok.Scope, Fence: tok.Fence})
		}
		payload := coretest.MustMarshal(b, &logpb.Entry{Commands: []*logpb.Command{{RequestId: fmt.Sprint("r", request), Base: g.state.Revision, Kind: &logpb.Command_Resign{Resign: r}}}})
		out, err := g.Apply(g.state.Revision+1, 1, payload)
		if err != nil || len(out.Records) != 2*len(given) {
			b.Fatal(err, len(out.Records))
		}
		done += len(given)
		for i := range given {
			given[i], _ = g.Token(given[i].Scope)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(done), "ns/hand-over")
}

func BenchmarkHash10000Scopes(b *testing.B) {
	g := bigRegistry(b, 8, false)
	for b.Loop() {
		g.Hash()
	}
}

// BenchmarkFreeze10000Scopes measures the part of a checkpoint that blocks the replica's loop;
// BenchmarkSnapshot10000Scopes includes the encoding, which runs beside it.
func BenchmarkFreeze10000Scopes(b *testing.B) {
	g := bigRegistry(b, 8, false)
	for b.Loop() {
		g.Snapshot()
	}
}

func BenchmarkSnapshot10000Scopes(b *testing.B) {
	g := bigRegistry(b, 8, false)
	for b.Loop() {
		data, err := EncodeSnapshot(g.Snapshot())
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(data)), "bytes")
	}
}

func BenchmarkRestore10000Scopes(b *testing.B) {
	data := coretest.Must(EncodeSnapshot(bigRegistry(b, 8, false).Snapshot()))
	for b.Loop() {
		if _, err := ReadSnapshot(data, 0); err != nil {
			b.Fatal(err)
		}
	}
}

// A session opens beside vacancies that no member can fill.
func BenchmarkStandBeside10000Vacancies(b *testing.B) {
	g := bigRegistry(b, 0, true)
	apply(b, g, &logpb.Command{RequestId: "w", Base: g.state.Revision, Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m1", Cordoned: true}}})
	apply(b, g, &logpb.Command{RequestId: "c", Base: g.state.Revision, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 1}}})
	request := 0
	for b.Loop() {
		request++
		c := &logpb.Command{RequestId: fmt.Sprint("r", request), Base: g.state.Revision, Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("n", request%100), Weight: 1, TtlNs: int64(time.Second), Replaces: uint64(max(0, request-99)), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: "other"}}},
		}}}
		apply(b, g, c)
	}
}

// A stand that matches no scope, beside a thousand others and 10,000 vacancies.
func BenchmarkStandAmongVacancies(b *testing.B) {
	g := New(0)
	apply(b, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	for i := 0; i < benchScopes; i += 1000 {
		d := &logpb.DeclareScopes{}
		for j := i; j < i+1000; j++ {
			d.Scopes = append(d.Scopes, coretest.LongSpec(j))
		}
		apply(b, g, &logpb.Command{RequestId: fmt.Sprint("d", i), Base: g.state.Revision, Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	nothing := func(i int) *logpb.Selector { return &logpb.Selector{Kind: fmt.Sprint("none", i)} }
	for s := range 4 {
		open := &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(time.Second)}
		for i := range 250 {
			open.Stands = append(open.Stands, &logpb.Stand{Selector: nothing(i)})
		}
		apply(b, g, &logpb.Command{RequestId: fmt.Sprint("o", s), Base: g.state.Revision, Kind: &logpb.Command_OpenSession{OpenSession: open}})
	}
	for i := 0; b.Loop(); i++ {
		sel := nothing(1000 + i)
		apply(b, g, &logpb.Command{RequestId: fmt.Sprint("s", i), Base: g.state.Revision, Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: sel}}})
		apply(b, g, &logpb.Command{RequestId: fmt.Sprint("w", i), Base: g.state.Revision, Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 1, Selector: sel}}})
	}
}

// What the replica's loop does, or waits for, beside more and more scopes and sessions, up to the
// limits.
func BenchmarkBeside(b *testing.B) {
	for _, scopes := range []int{core.MaxScopes / 10, core.MaxScopes} {
		g := registryOf(b, scopes, scopes/10, false)
		request := 0
		do := func(c *logpb.Command) {
			request++
			c.RequestId, c.Base = fmt.Sprint("r", request), g.state.Revision
			apply(b, g, c)
		}
		sub := NewSubscription(Filter{}, nil)
		for len(sub.Poll(g, 1000)) > 0 {
		}
		for _, x := range []struct {
			name string
			do   func()
		}{
			{"snapshot", func() { g.Snapshot() }},
			{"hand-over", func() {
				tok, _ := g.Token(coretest.LongSpec(77).Id)
				do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(tok.Session), GivenUp: []*logpb.Leadership{{Scope: tok.Scope, Fence: tok.Fence}}}}})
			}},
			{"plan", func() { g.PlanMoves(0) }},
			{"plan-all", func() { g.PlanRebalance() }}, // of a copy
			{"list", func() { g.List() }},
			{"page", func() { g.List().IDs("shard/", 1000, true) }}, // beside the loop
			{"sessions", func() { g.Sessions() }},                   // at the beginning of a term
			{"members", func() { g.KnownMembers() }},
			{"fast", func() { g.FastMembers() }},
		} {
			b.Run(fmt.Sprintf("%s/scopes=%d", x.name, scopes), func(b *testing.B) {
				for b.Loop() {
					x.do()
				}
			})
		}
	}
}
