package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestFailedPreparesDoNotKeepMovingOtherScopes(t *testing.T) {
	s := serving(t)
	for _, id := range []uint64{2, 3} {
		s.ok(fmt.Sprint("stand ", id, " kind=custom"))
	}
	for i := range 30 {
		s.ok(fmt.Sprint("declare custom/", i), fmt.Sprint("declare shard/second/", i))
	}
	s.answer("opened", 2, 3)
	c := s.workers("c", "prepares=1")[0]
	s.ok(fmt.Sprint("stand ", c, " kind=custom"))
	var settled uint64
	for second := range 40 {
		s.serve(1, 2, 3)
		for _, sc := range s.g.HandOvers(40) {
			answer := fmt.Sprint("resign ", c, " ready=", sc.Spec.Id)
			if s.g.scopes[sc.Spec.Id].isShard() {
				answer += " rests=" + sc.Spec.Id
			}
			s.ok(answer)
		}
		if second == 10 {
			settled = s.g.state.NextFence
		}
	}
	if n := s.g.state.NextFence - settled; n > 0 || s.g.sessions[4].FailedPrepares < 5 {
		t.Errorf("%d failed tries have caused %d elections", s.g.sessions[4].FailedPrepares, n)
	}
}

func TestOnlyTheNewestLoadsBeyondAShareMove(t *testing.T) {
	for version, kept := range map[uint32]int{version9: 23, version10: 6} {
		s := withShards(t, 24)
		s.g.state.RulesVersion = version
		s.workers("a", "")
		s.pass(5 * time.Second)
		s.ok("opened 2 " + shardID(0) + " 2")
		idle := s.workers("b", "weight=3")
		if moves := s.g.PlanRebalanceAt(int64(s.wall)); len(moves) != 24-kept {
			t.Errorf("protocol %d: an operator would move %d shards", version, len(moves))
		}
		if s.serve(1); version == version10 && !slices.Equal(s.g.LedBy(3, 24), []string{shardID(22), shardID(23)}) {
			t.Errorf("the first step is %v", s.g.LedBy(3, 24))
		}
		s.serve(10, idle...)
		if led := s.g.LedBy(2, 24); len(led) != kept || led[kept-1] != shardID(kept) {
			t.Errorf("protocol %d: the early worker keeps %v, want its %d oldest loads", version, led, kept)
		}
	}
}

func TestAWorkerForOneShardMakesNoOtherLoadSurplus(t *testing.T) {
	s := newScript(t, "open ctl stands=global", "declare global-control", "declare "+shardID(0)+" labels=tier:gold")
	for i := range 23 {
		s.ok("declare " + shardID(i+1))
	}
	s.workers("a", "")
	s.pass(5 * time.Second)
	s.ok("opened 2 " + shardID(0) + " 2")
	s.workers("b", "")
	s.ok(fmt.Sprint("stand ", s.do("open w process=c weight=10").Session, " labels=tier:gold"))
	scopes, _ := s.g.examine(0, 25, s.g.rebalances)
	if got := len(s.g.surplusLoads(scopes, s.g.rebalances)); got != 11 {
		t.Errorf("%d of 23 loads are surplus, although only two workers can share them", got)
	}
}

// Workers restart, and open their shards at random times, so that most plans have moves that must wait.
func TestNoMoveStartsThatMakesSharesLessEven(t *testing.T) {
	for seed := range uint64(6) {
		s, r := withShards(t, 48), rand.New(rand.NewPCG(seed, 0))
		start := func(i int) uint64 { return s.worker(fmt.Sprint("p", i), fmt.Sprint("reports=1 weight=", 1+i%2)) }
		ids := []uint64{start(0), start(1), start(2), start(3), start(4)}
		s.serve(5, ids...)
		s.pass(time.Hour)
		for second := range 20 {
			if s.wall += time.Second; second < 4 {
				s.ok(fmt.Sprint("close ", ids[second]))
				ids[second] = start(second)
			}
			plan, _ := s.g.PlanMovesAt(0, int64(s.wall))
			more := map[*session]int{}
			for _, m := range s.g.NextStep(plan, len(plan), int64(s.wall)) {
				from, to := s.g.scopes[m.Scope].leader, s.g.sessions[core.SessionID(m.ToSession)]
				if had, gets := from.shards+more[from], to.shards+more[to]+1; gets*int(from.Weight) > had*int(to.Weight) && !s.g.scopes[m.Scope].Opening {
					t.Errorf("seed %d: a shard leaves %d at weight %d, to make %d at weight %d", seed, had, from.Weight, gets, to.Weight)
				}
				more[from]--
				more[to]++
			}
			s.takeStep()
			s.answer("opened", ids[r.IntN(5)], ids[r.IntN(5)])
		}
	}
}

func TestAFailingShardDisplacesNoHealthyOne(t *testing.T) {
	s := withShards(t, 8)
	s.worker("a", "")
	s.worker("b", "")
	s.serve(20)
	s.wantShares("a:4 b:4")
	for range 5 {
		token, _ := s.g.Token(shardID(0))
		s.ok(fmt.Sprint("resign ", token.Session, " ", token.Scope, " ", token.Fence, " failed=", token.Fence))
		s.pass(6 * time.Second)
		s.wantMoves(0)
	}
	if !s.g.AnySettling(int64(s.wall)) {
		t.Error("the registrar would not look again when the shard has recovered")
	}
	s.pass(time.Minute)
	s.wantMoves(1)
}
