package registry

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// balanceWorld is a small registry whose possible rebalances can all be enumerated.
type balanceWorld struct {
	g       *Registry
	members []string
	scopes  []string
}

// drawBalance draws members of different weights and a distribution of scopes that may be
// unbalanced. Every member stands for every scope or, if mixed, for some of them.
func drawBalance(t *rapid.T, mixed bool) balanceWorld {
	w := balanceWorld{g: New(0)}
	apply := func(commands ...*logpb.Command) {
		for i, c := range commands {
			c.RequestId, c.Base = fmt.Sprintf("r%d-%d", w.g.state.Revision, i), w.g.state.Revision
		}
		payload, err := proto.Marshal(&logpb.Entry{Commands: commands})
		if err != nil {
			t.Fatal(err)
		}
		out, err := w.g.Apply(w.g.state.Revision+1, 1, payload)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range out.Results {
			if r.Code != "" {
				t.Fatal(coretest.Result(r))
			}
		}
	}
	apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "b", Voters: []uint64{1}}}})
	for i := range rapid.IntRange(2, 3).Draw(t, "members") {
		id := fmt.Sprintf("m%d", i)
		w.members = append(w.members, id)
		apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: id, TtlNs: int64(core.DefaultTTL), Weight: uint32(rapid.IntRange(1, 3).Draw(t, "weight"))}}})
	}
	d := &logpb.DeclareScopes{}
	for i := range rapid.IntRange(1, 7).Draw(t, "scopes") {
		id := fmt.Sprintf("s%d", i)
		w.scopes = append(w.scopes, id)
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: id, Kind: core.KindCustom})
	}
	apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	for _, sc := range w.scopes {
		// The drawn leader stands first, while it is the only candidate.
		first := rapid.IntRange(0, len(w.members)-1).Draw(t, "leader")
		for n := range len(w.members) {
			m := (first + n) % len(w.members)
			if n > 0 && mixed && rapid.IntRange(0, 2).Draw(t, "stands") == 0 {
				continue
			}
			apply(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: uint64(m + 1), Selector: &logpb.Selector{Id: sc}}}})
		}
	}
	return w
}

// arrangement holds the index of each scope's leader.
type arrangement string

func (w balanceWorld) now() arrangement {
	a := make([]byte, len(w.scopes))
	for i, sc := range w.scopes {
		a[i] = byte(w.g.scopes[sc].leader.id() - 1)
	}
	return arrangement(a)
}

// steps lists the arrangements that are one justified move away: the old leader still leads more
// for its weight than the successor.
func (w balanceWorld) steps(a arrangement) (next []arrangement) {
	loads := make([]uint64, len(w.members))
	for _, m := range []byte(a) {
		loads[m]++
	}
	for i, sc := range w.scopes {
		from := w.g.sessions[core.SessionID(a[i]+1)]
		for m := range w.members {
			to := w.g.sessions[core.SessionID(m+1)]
			if _, stands := w.g.candidateFor(to, w.g.scopes[sc]); to == from || !stands {
				continue
			}
			if (loads[m]+1)*uint64(from.Weight) < (loads[a[i]]-1)*uint64(to.Weight) {
				b := []byte(a)
				b[i] = byte(m)
				next = append(next, arrangement(b))
			}
		}
	}
	return next
}

// fewest returns the minimum number of scopes that must change their leader until no move is
// justified, over all sequences of justified moves.
func (w balanceWorld) fewest() int {
	start := w.now()
	seen := map[arrangement]bool{start: true}
	best := len(w.scopes) + 1
	for wave := []arrangement{start}; len(wave) > 0; {
		var next []arrangement
		for _, a := range wave {
			steps := w.steps(a)
			if len(steps) == 0 {
				best = min(best, changed(start, a))
			}
			for _, b := range steps {
				if !seen[b] {
					seen[b] = true
					next = append(next, b)
				}
			}
		}
		wave = next
	}
	return best
}

func changed(a, b arrangement) (n int) {
	for i := range a {
		if a[i] != b[i] {
			n++
		}
	}
	return n
}

func (w balanceWorld) after(moves []*logpb.Transfer) arrangement {
	a := []byte(w.now())
	for _, mv := range moves {
		a[slices.Index(w.scopes, mv.Scope)] = byte(slices.Index(w.members, mv.ToMember))
	}
	return arrangement(a)
}

// If every member stands for every scope, PlanRebalance needs the minimum number of moves.
func TestRebalanceMovesTheFewest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := drawBalance(t, false)
		moves := w.g.PlanRebalance()
		if left := w.steps(w.after(moves)); len(left) > 0 {
			t.Fatalf("after %v from %v a move is justified still", moves, []byte(w.now()))
		}
		if want := w.fewest(); len(moves) != want {
			t.Fatalf("%d moves from %v, %d would do: %v", len(moves), []byte(w.now()), want, moves)
		}
	})
}

// If some members cannot lead every scope, PlanRebalance needs at most `more` moves above the
// minimum, and only scopes that it moves may have to move once more.
func TestRebalanceWithPartialStands(t *testing.T) {
	const more = 1
	rapid.Check(t, func(t *rapid.T) {
		w := drawBalance(t, true)
		moves := w.g.PlanRebalance()
		now, then := w.now(), w.after(moves)
		for _, next := range w.steps(then) {
			for i := range next {
				if next[i] != then[i] && then[i] == now[i] {
					t.Fatalf("after %v from %v a move of %s is justified still", moves, []byte(now), w.scopes[i])
				}
			}
		}
		if want := w.fewest(); len(moves) > want+more {
			t.Fatalf("%d moves from %v, %d would do: %v", len(moves), []byte(w.now()), want, moves)
		}
	})
}

// A plan looks at some scopes at a time, and at all of them in the end.
func TestPlanMovesGoesOn(t *testing.T) {
	b := newRegistryBench(t)
	for priority, member := range []string{"low", "high"} {
		b.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, Weight: 1, TtlNs: int64(core.DefaultTTL),
			Stands: []*logpb.Stand{{Selector: &logpb.Selector{}, Priority: int32(priority)}}}}})
	}
	declare := func(scopes ...*logpb.ScopeSpec) {
		b.do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: scopes}}})
	}
	var all []*logpb.ScopeSpec
	for i := range planWindow {
		all = append(all, coretest.LongSpec(i))
	}
	declare(all...)
	last := coretest.LongSpec(planWindow)
	declare(last)
	moves, next := b.g.PlanMoves(0)
	if len(moves) > 0 || next != planWindow {
		t.Fatalf("%v, next %d", moves, next)
	}
	last.PreferredMember = "low"
	declare(last)
	if moves, next = b.g.PlanMoves(next); len(moves) != 1 || moves[0].Scope != last.Id || moves[0].ToMember != "low" || next != 0 {
		t.Errorf("%v, next %d", moves, next)
	}
}

// A move that was planned before an operator asked for the scope does not replace that request, nor its time.
func TestALateRebalanceIsRefused(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	b.declare("s", "t", "u")
	b.open("b")
	b.open("c")
	late := b.g.PlanRebalance()[0]
	b.transfer(&logpb.Transfer{Scope: late.Scope, ToMember: "c", Reason: core.AskTransfer, WithinNs: new(int64(1))})
	if r := b.transfer(late); core.Code(r.Code) != core.CodeConflict {
		t.Errorf("the late move: %v", r)
	}
	if s, _ := b.g.Scope(late.Scope); s.Ask.To != "c" || !b.g.AnyTimed() {
		t.Errorf("the operator's request became %+v", s.Ask)
	}
}
