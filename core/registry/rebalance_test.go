package registry_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// balanceWorld is a small registry whose possible rebalances can all be enumerated.
type balanceWorld struct {
	g       *registry.Registry
	members []string
	scopes  []string
}

// drawBalance draws members of different weights and a distribution of scopes that may be
// unbalanced. Every member campaigns for every scope or, if mixed, for some of them.
func drawBalance(t *rapid.T, mixed bool) balanceWorld {
	w := balanceWorld{g: registry.New(0)}
	applyEntry := func(commands ...*logpb.Command) {
		for i, c := range commands {
			c.RequestId, c.Base = fmt.Sprintf("r%d-%d", registrytest.Machine(w.g).State.Revision, i), registrytest.Machine(w.g).State.Revision
		}
		payload, err := proto.Marshal(&logpb.Entry{Commands: commands})
		if err != nil {
			t.Fatal(err)
		}
		out, err := w.g.Apply(registrytest.Machine(w.g).State.Revision+1, 1, payload)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range out.Results {
			if r.Code != "" {
				t.Fatal(coretest.Result(r))
			}
		}
	}
	applyEntry(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "b", Voters: []uint64{1}}}})
	for i := range rapid.IntRange(2, 3).Draw(t, "members") {
		id := fmt.Sprintf("m%d", i)
		w.members = append(w.members, id)
		applyEntry(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: id, TtlNs: int64(core.DefaultTTL), Weight: uint32(rapid.IntRange(1, 3).Draw(t, "weight"))}}})
	}
	d := &logpb.DeclareScopes{}
	for i := range rapid.IntRange(1, 7).Draw(t, "scopes") {
		id := fmt.Sprintf("s%d", i)
		w.scopes = append(w.scopes, id)
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: id, Kind: core.KindCustom})
	}
	applyEntry(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	for _, sc := range w.scopes {
		// The drawn leader campaigns first, while it is the only candidate.
		first := rapid.IntRange(0, len(w.members)-1).Draw(t, "leader")
		for n := range len(w.members) {
			m := (first + n) % len(w.members)
			if n > 0 && mixed && rapid.IntRange(0, 2).Draw(t, "stands") == 0 {
				continue
			}
			applyEntry(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: uint64(m + 1), Selector: &logpb.Selector{Id: sc}}}})
		}
	}
	return w
}

// arrangement holds the index of each scope's leader.
type arrangement string

func (w balanceWorld) now() arrangement {
	a := make([]byte, len(w.scopes))
	for i, sc := range w.scopes {
		a[i] = byte(registrytest.Machine(w.g).Scopes[sc].LeaderSession.ID() - 1)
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
		from := registrytest.Machine(w.g).Sessions[core.SessionID(a[i]+1)]
		for m := range w.members {
			to := registrytest.Machine(w.g).Sessions[core.SessionID(m+1)]
			if _, stands := registrytest.Machine(w.g).CandidateFor(to, registrytest.Machine(w.g).Scopes[sc]); to == from || !stands {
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

// If every member campaigns for every scope, PlanRebalance needs the minimum number of moves.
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
func TestRebalanceWithPartialCandidacies(t *testing.T) {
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

// Each plan examines a limited number of scopes, and successive plans cover all of them.
func TestPlanMovesGoesOn(t *testing.T) {
	b := registrytest.NewFixture(t)
	for priority, member := range []string{"low", "high"} {
		b.Do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, Weight: 1, TtlNs: int64(core.DefaultTTL),
			Stands: []*logpb.Stand{{Selector: &logpb.Selector{}, Priority: int32(priority)}}}}})
	}
	declare := func(scopes ...*logpb.ScopeSpec) {
		b.Do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: scopes}}})
	}
	var all []*logpb.ScopeSpec
	for i := range registry.PlanWindow {
		all = append(all, coretest.LongSpec(i))
	}
	declare(all...)
	last := coretest.LongSpec(registry.PlanWindow)
	declare(last)
	moves, next := b.Reg.PlanMoves(0)
	if len(moves) > 0 || next != registry.PlanWindow {
		t.Fatalf("%v, next %d", moves, next)
	}
	last.PreferredMember = "low"
	declare(last)
	if moves, next = b.Reg.PlanMoves(next); len(moves) != 1 || moves[0].Scope != last.Id || moves[0].ToMember != "low" || next != 0 {
		t.Errorf("%v, next %d", moves, next)
	}
}

// A move that was planned before an operator requested a handover replaces neither that request nor its deadline.
func TestALateRebalanceIsRefused(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Open("a")
	b.Declare("s", "t", "u")
	b.Open("b")
	b.Open("c")
	late := b.Reg.PlanRebalance()[0]
	b.Transfer(&logpb.Transfer{Scope: late.Scope, ToMember: "c", Reason: core.AskTransfer, WithinNs: new(int64(1))})
	if r := b.Transfer(late); core.Code(r.Code) != core.CodeConflict {
		t.Errorf("the late move: %v", r)
	}
	if s, _ := b.Reg.Scope(late.Scope); s.Ask.To != "c" || !b.Reg.AnyTimed() {
		t.Errorf("the operator's request became %+v", s.Ask)
	}
}

func TestRebalancingLeavesAHeldLockAlone(t *testing.T) {
	for name, c := range map[string]struct {
		open, stand string
		moves       int
	}{
		"a service":           {"", "", 1},
		"a lock":              {"", " lock=1", 0},
		"a session for locks": {" labels=" + core.LabelHoldsLocks + ":true", "", 0},
	} {
		for cause, lines := range map[string][]string{
			"load":               {"stand 2 scope=a"},
			"a priority":         {"stand 2 scope=a priority=9"},
			"a declared scope":   {"declare a", "stand 2 scope=a priority=9"},
			"a preferred member": {"declare a prefer=waiter", "stand 2 scope=a"},
		} {
			t.Run(name+" and "+cause, func(t *testing.T) {
				s := registrytest.NewScript(t, "open holder"+c.open, "open waiter")
				for _, scope := range []string{"a", "b", "c"} {
					s.OK("stand 1 declare=1 scope=" + scope + c.stand)
				}
				s.OK(lines...)
				s.WantMoves(c.moves)
				if moves := s.Reg.PlanRebalance(); len(moves) != c.moves {
					t.Errorf("an operator's rebalance plans %v", moves)
				}
				s.OK("transfer a")
				s.WantHandover("a", core.AskTransfer)
			})
		}
	}
}

func TestFailedPreparesDoNotKeepMovingOtherScopes(t *testing.T) {
	s := registrytest.Serving(t)
	for _, id := range []uint64{2, 3} {
		s.OK(fmt.Sprint("stand ", id, " kind=custom"))
	}
	for i := range 30 {
		s.OK(fmt.Sprint("declare custom/", i), fmt.Sprint("declare shard/second/", i))
	}
	s.Answer("opened", 2, 3)
	c := s.Workers("c", "prepares=1")[0]
	s.OK(fmt.Sprint("stand ", c, " kind=custom"))
	var settled uint64
	for second := range 40 {
		s.Serve(1, 2, 3)
		for _, sc := range s.Reg.HandOvers(40) {
			answer := fmt.Sprint("resign ", c, " ready=", sc.Spec.Id)
			if s.Machine().Scopes[sc.Spec.Id].IsShard() {
				answer += " rests=" + sc.Spec.Id
			}
			s.OK(answer)
		}
		if second == 10 {
			settled = s.Machine().State.NextFence
		}
	}
	if n := s.Machine().State.NextFence - settled; n > 0 || s.Machine().Sessions[4].FailedPrepares < 5 {
		t.Errorf("%d failed tries have caused %d elections", s.Machine().Sessions[4].FailedPrepares, n)
	}
}

func TestOnlyTheNewestLoadsBeyondAShareMove(t *testing.T) {
	const kept = 6
	s := registrytest.WithShards(t, 24)
	s.Workers("a", "")
	s.Pass(5 * time.Second)
	s.OK("opened 2 " + registrytest.ShardID(0) + " 2")
	idle := s.Workers("b", "weight=3")
	if moves := s.Reg.PlanRebalanceAt(int64(s.Wall)); len(moves) != 24-kept {
		t.Errorf("an operator would move %d shards", len(moves))
	}
	if s.Serve(1); !slices.Equal(s.Reg.LedBy(3, 24), []string{registrytest.ShardID(22), registrytest.ShardID(23)}) {
		t.Errorf("the first step is %v", s.Reg.LedBy(3, 24))
	}
	s.Serve(10, idle...)
	if led := s.Reg.LedBy(2, 24); len(led) != kept || led[kept-1] != registrytest.ShardID(kept) {
		t.Errorf("the early worker keeps %v, want its %d oldest loads", led, kept)
	}
}

func TestAWorkerForOneShardMakesNoOtherLoadSurplus(t *testing.T) {
	s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control", "declare "+registrytest.ShardID(0)+" labels=tier:gold")
	for i := range 23 {
		s.OK("declare " + registrytest.ShardID(i+1))
	}
	s.Workers("a", "")
	s.Pass(5 * time.Second)
	s.OK("opened 2 " + registrytest.ShardID(0) + " 2")
	s.Workers("b", "")
	s.OK(fmt.Sprint("stand ", s.Do("open w process=c weight=10").Session, " labels=tier:gold"))
	if got := len(s.Reg.SurplusLoads(25)); got != 11 {
		t.Errorf("%d of 23 loads are surplus, although only two workers can share them", got)
	}
}

func TestALoadThatMayMoveByItsNameCountsAsSurplus(t *testing.T) {
	s := registrytest.WithShards(t, 24)
	s.Workers("a", "")
	s.Pass(5 * time.Second)
	s.OK("opened 2 " + registrytest.ShardID(0) + " 2")
	s.Workers("b", "")
	s.OK(fmt.Sprint("stand ", s.Do("open w process=c").Session, " scope=", registrytest.ShardID(1)))
	if got := len(s.Reg.SurplusLoads(25)); got != 10 {
		t.Errorf("%d loads are surplus, although one of the 11 beyond the share may move anyway", got)
	}
}

// Workers restart, and open their shards at random times, so that most plans have moves that must wait.
func TestNoMoveStartsThatMakesSharesLessEven(t *testing.T) {
	for seed := range uint64(6) {
		s, r := registrytest.WithShards(t, 48), rand.New(rand.NewPCG(seed, 0))
		start := func(i int) uint64 { return s.Worker(fmt.Sprint("p", i), fmt.Sprint("reports=1 weight=", 1+i%2)) }
		ids := []uint64{start(0), start(1), start(2), start(3), start(4)}
		s.Serve(5, ids...)
		s.Pass(time.Hour)
		for second := range 20 {
			if s.Wall += time.Second; second < 4 {
				s.OK(fmt.Sprint("close ", ids[second]))
				ids[second] = start(second)
			}
			plan, _ := s.Reg.PlanMovesAt(0, int64(s.Wall))
			more := map[*tables.Session]int{}
			for _, m := range s.Reg.NextStep(plan, len(plan), int64(s.Wall)) {
				from, to := s.Machine().Scopes[m.Scope].LeaderSession, s.Machine().Sessions[core.SessionID(m.ToSession)]
				if had, gets := from.Shards+more[from], to.Shards+more[to]+1; gets*int(from.Weight) > had*int(to.Weight) && !s.Machine().Scopes[m.Scope].Opening {
					t.Errorf("seed %d: a shard leaves %d at weight %d, to make %d at weight %d", seed, had, from.Weight, gets, to.Weight)
				}
				more[from]--
				more[to]++
			}
			s.TakeStep()
			s.Answer("opened", ids[r.IntN(5)], ids[r.IntN(5)])
		}
	}
}

func TestAFailingShardDisplacesNoHealthyOne(t *testing.T) {
	s := registrytest.WithShards(t, 8)
	s.Worker("a", "")
	s.Worker("b", "")
	s.Serve(20)
	s.WantShares("a:4 b:4")
	for range 5 {
		token, _ := s.Reg.Token(registrytest.ShardID(0))
		s.OK(fmt.Sprint("resign ", token.Session, " ", token.Scope, " ", token.Fence, " failed=", token.Fence))
		s.Pass(6 * time.Second)
		s.WantMoves(0)
	}
	if !s.Reg.AnySettling(int64(s.Wall)) {
		t.Error("the registrar would not look again when the shard has recovered")
	}
	s.Pass(time.Minute)
	s.WantMoves(1)
}

var placementLines = []string{
	"open $M process=$P labels=zone:$Z stands=custom", "open $M process=$P labels=zone:$Z stands=custom prepares=1",
	"open $M stands=custom priority=1",
	"expire $N", "close $N", "note $N", "cancel $N", "withdraw $N kind=custom", "resign $N rests=$S", "resign $N ready=$S",
	"declare $S $R", "declare $S prefer=$M fast=1", "declare s1 s2 s3 s4 s5 $R", "retire $S",
	"assign $S to=$M $C", "assign $S to=$M process=$P $C", "assign s1 s2 s3 to=$M process=$P $C",
	"assign $S $C", "assign $S to=$M within=0s $C",
	"assign $S to=$M leading=s1 fence=$F", "follow s1 s2 s3 s4 s5",
	"transfer $S", "transfer $S to=$M process=$P", "cancel-transfer $S", "resign $L $S $F", "resign $L $S $F",
	"begin $L $S $F key", "insist $S $F",
	"cordon $M drain=1", "cordon $M process=$P drain=1", "cordon label=zone:$Z drain=1 within=5s", "cordon label=zone:$Z",
	"uncordon $M", "uncordon $M process=$P", "uncordon label=zone:$Z", "uncordon label=zone:$Z",
	"cordon-scopes $S", "cordon-scopes $S within=0s", "uncordon-scopes s1 s2 s3 s4 s5",
}

// placementMachine applies random commands of protocols 5 and 6 to a registry, and to a copy that is restored now and then.
type placementMachine struct {
	registrytest.Story
	t        *testing.T // for the parser of lines, which fails only if a line above is wrong
	r        *rapid.T
	restored *registry.Registry
	wall     time.Duration
}

func TestPlacementUnderRandomCommands(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := &placementMachine{Story: registrytest.Story{Reg: registry.New(0), Term: 1}, t: t, r: r, restored: registry.New(0), wall: time.Hour}
		for _, line := range []string{"bootstrap", fmt.Sprint("activate version=", registry.ProtocolVersion), "open ctl stands=global", "declare global-control"} {
			m.do(line)
		}
		for _, line := range []string{placementLines[0], placementLines[0], placementLines[1], "declare s1 s2 s3 s4 s5 $R"} {
			m.do(m.fill(line))
		}
		for range rapid.IntRange(1, 40).Draw(r, "commands") {
			m.wall += rapid.SampledFrom([]time.Duration{0, time.Second, time.Minute}).Draw(r, "pause")
			m.do(m.fill(m.pick(placementLines...)))
			m.checkRanking()
			if rapid.IntRange(0, 15).Draw(r, "restore") == 0 {
				m.restored = registrytest.RestoreCopy(t, m.restored)
			}
		}
		if diff := cmp.Diff(derivedByPlacement(m.Reg), derivedByPlacement(registrytest.RestoreCopy(t, m.Reg))); diff != "" || m.Reg.Hash() != m.restored.Hash() {
			r.Fatalf("a restored registry differs: %s", diff)
		}
		m.settle()
		m.checkSettled()
	})
}

func derivedByPlacement(g *registry.Registry) []string {
	barred := core.SortedKeysWhere(registrytest.Machine(g).Sessions, func(s *tables.Session) bool { return s.Barred })
	return []string{fmt.Sprint(core.SortedKeys(registrytest.Machine(g).Unmet)), fmt.Sprint(registrytest.Machine(g).Spread), fmt.Sprint(registrytest.Machine(g).Placements, registrytest.Machine(g).ScopeBytes, registrytest.Machine(g).SessionBytes, registrytest.Machine(g).HandoverBytes, barred)}
}

func (m *placementMachine) pick(among ...string) string {
	return rapid.SampledFrom(among).Draw(m.r, "choice")
}

func (m *placementMachine) fill(line string) string {
	scope := m.pick("s1", "s2", "s3", "s4", "s5")
	token, _ := m.Reg.Token(scope)
	return strings.NewReplacer(
		"$M", m.pick("a", "b"), "$P", m.pick("p", "q"), "$Z", m.pick("x", "y", "z"), "$S", scope, "$C", registrytest.AsCoordinator,
		"$N", fmt.Sprint(rapid.Uint64Range(2, m.Machine().State.NextSession).Draw(m.r, "session")),
		"$L", fmt.Sprint(max(token.Session, 2)), "$F", fmt.Sprint(max(token.Fence, 2)),
		"$R", m.pick("by=zone spread=1", "by=zone zones=x,y", "by=zone zones=y,z spread=1 stable=0s", "by=-"),
	).Replace(line)
}

func (m *placementMachine) do(line string) {
	m.r.Log(line)
	c := m.CommandFor(m.t, line)
	if err := registrytest.CheckProposed(c); err != nil {
		m.r.Fatal(err)
	}
	m.apply(c)
}

// apply checks that an assignment changes only by a command that holds the coordinator's current fence.
func (m *placementMachine) apply(c *logpb.Command) {
	token, led := m.Reg.Token(c.GetAssign().GetCoordinator().GetScope())
	current := led && token.Fence == c.GetAssign().GetCoordinator().GetFence()
	payload := coretest.MustMarshal(m.t, &logpb.Entry{WallNs: int64(m.wall), Commands: []*logpb.Command{c}})
	for _, g := range []*registry.Registry{m.Reg, m.restored} {
		out, err := g.Apply(g.Revision()+1, 1, payload)
		if err != nil {
			m.r.Fatal(err)
		}
		if stale := out.Results[0].Code == string(core.CodeStale); c.GetAssign() != nil && (stale == current || stale && len(out.Records) > 0) {
			m.r.Fatalf("%v under the token %+v: %v", c, token, out)
		}
		for _, id := range g.CordonedScopes() {
			if sc := registrytest.Machine(g).Scopes[id]; sc != nil && sc.LeaderSession != nil && !sc.Retiring() && sc.Ask.GetReason() != core.AskCordon {
				m.r.Fatalf("after %v, the cordoned scope %s has a leader that is asked for %v", c, id, sc.Ask)
			}
		}
	}
}

// checkRanking checks that the ballot, which uses heaps, agrees with Explain, which sorts all candidates. It also checks that no
// assignment or placement keeps a scope vacant.
func (m *placementMachine) checkRanking() {
	ballot := m.Machine().NewForecast(int64(m.wall)).NewBallot()
	for id, sc := range m.Machine().Scopes {
		e, _ := m.Reg.Explain(id, int64(m.wall))
		var want, got core.SessionID
		if at := slices.IndexFunc(e.Candidates, func(c registry.Candidate) bool { return !c.Leader && c.Obstacle == "" }); at >= 0 {
			want = e.Candidates[at].Session
		}
		if best := ballot.Best(sc, func(s *tables.Session) bool { return s == sc.LeaderSession }).Session; best != nil {
			got = best.ID()
		}
		if got != want || sc.LeaderSession == nil && want != 0 {
			m.r.Fatalf("the ballot for %s finds session %d, and the explanation is %+v", id, got, e)
		}
	}
}

// settle lets time pass while the registrar does its duties and all members cooperate, until nothing moves.
func (m *placementMachine) settle() {
	for range 30 {
		m.wall += apply.SettleTime
		assigned, _ := m.Reg.PlanAssignmentsAt(0, int64(m.wall))
		for _, move := range assigned {
			m.do("follow " + move.Scope)
			if m.Machine().Scopes[move.Scope].Ask == nil {
				m.r.Fatalf("%v was planned, but did not start", move)
			}
		}
		drains, _ := m.Reg.PlanDrainsAt(0, int64(m.wall))
		moves, _ := m.Reg.PlanMovesAt(0, int64(m.wall))
		for _, move := range append(drains, moves...) {
			c := m.CommandFor(m.t, "read")
			c.Kind = &logpb.Command_Transfer{Transfer: move}
			m.apply(c)
		}
		if len(m.Machine().Handovers) == 0 {
			return
		}
		for _, id := range core.SortedKeys(m.Machine().Handovers) {
			if preparing := m.Machine().Scopes[id].Ask.GetPreparing(); preparing != 0 {
				m.do(fmt.Sprintf("resign %d ready=%s", preparing, id))
			}
			if sc := m.Machine().Scopes[id]; sc.Ask != nil && sc.Ask.Preparing == 0 {
				m.do(fmt.Sprintf("resign %d %s %d", sc.Leader, id, sc.Fence))
			}
		}
	}
	m.r.Fatalf("scopes keep moving:\n%s", registrytest.Describe(m.Reg))
}

// checkSettled checks that only lasting obstacles remain, and that no scope could be in a better zone.
func (m *placementMachine) checkSettled() {
	lasting := []registry.Obstacle{
		"", registry.ObstacleAbsent, registry.ObstacleNotCampaigning, registry.ObstacleCordoned, registry.ObstacleBackingOff,
		registry.ObstacleUnresponsive, registry.ObstacleRunningJob, registry.ObstacleHeld, registry.ObstacleScopeCordoned,
	}
	for _, a := range m.Reg.Assignments(registry.AssignmentQuery{}, int64(m.wall)) {
		if !slices.Contains(lasting, a.Unmet) {
			m.r.Fatalf("%+v in\n%s", a, registrytest.Describe(m.Reg))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.Machine().Scopes)) {
		sc := m.Machine().Scopes[id]
		e, _ := m.Reg.Explain(id, int64(m.wall))
		if sc.LeaderSession == nil || e.Stays != "" || e.Candidates[0].Obstacle != "" {
			continue
		}
		for _, c := range e.Candidates {
			if c.Ahead && (c.Basis == core.BasisZone || c.Basis == core.BasisSpread) && mayTake(m.Reg, c.Session, sc) {
				m.r.Fatalf("%s stays away from %+v in\n%s", id, c, registrytest.Describe(m.Reg))
			}
		}
	}
}

func mayTake(g *registry.Registry, id core.SessionID, sc *tables.Scope) bool {
	c, _ := registrytest.Machine(g).CandidateFor(registrytest.Machine(g).Sessions[id], sc)
	return c.MayReplaceLeader() && !registry.BacksOffFromLedScope(c.Session)
}
