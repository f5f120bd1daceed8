package registry

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// answer makes sessions send a command about each shard that they are opening, and returns the number of those.
func (s *script) answer(command string, ids ...uint64) (n int) {
	for _, id := range core.SortedKeysWhere(s.g.opening, func(sc *scope) bool { return slices.Contains(ids, sc.Leader) }) {
		s.ok(fmt.Sprint(command, " ", s.g.scopes[id].Leader, " ", id, " ", s.g.scopes[id].Fence))
		n++
	}
	return n
}

// serve lets seconds pass, in which the registry rebalances and some sessions open their shards.
func (s *script) serve(seconds int, healthy ...uint64) {
	for range seconds {
		s.pass(time.Second)
		s.takeStep()
		s.answer("opened", healthy...)
	}
}

// serving returns a registry in which the reporting workers a and b, sessions 2 and 3, have long served 12 shards each.
func serving(t *testing.T) *script {
	s := withShards(t, 24)
	s.worker("a", "reports=1")
	s.worker("b", "reports=1")
	s.serve(4, 2, 3)
	s.pass(time.Hour)
	s.wantShares("a:12 b:12")
	return s
}

func TestOnlyOpenedShardsEarnMore(t *testing.T) {
	s := serving(t)
	c := s.worker("c", "reports=1")
	for _, want := range []string{"a:11 b:11 c:2", "a:10 b:10 c:4", "a:8 b:8 c:8"} {
		s.serve(1)
		s.pass(10 * time.Minute)
		s.serve(1)
		s.wantShares(want)
		records, _ := s.g.History().Head()
		s.answer("opened", c)
		if now, _ := s.g.History().Head(); now != records {
			t.Fatal("a report has left a record")
		}
	}
}

func TestAHungWorkerGetsOnlyItsFirstStep(t *testing.T) {
	for _, line := range []string{"close 2", "cordon w process=a drain=1", "withdraw 2 kind=shard drain=1"} {
		s := serving(t)
		s.worker("c", "reports=1")
		s.ok(line)
		s.serve(12, 3)
		s.wantShares("b:22 c:2")
		s.wantMoves(0)
		if w := s.g.TroubledWorkers(9, int64(s.wall)); len(w) != 1 || w[0].Process != "c" || len(w[0].Unopened) != 2 {
			t.Errorf("%s: the troubled workers are %v", line, w)
		}
	}
}

func TestADrainWaitsForAWorkerThatServes(t *testing.T) {
	s := serving(t)
	s.worker("c", "reports=1")
	s.ok("close 3", "cordon w process=a drain=1")
	s.serve(2)
	s.wantShares("a:22 c:2")
}

func TestHealthyWorkersTakeWhatAHungOneGotAlone(t *testing.T) {
	s := serving(t)
	s.worker("c", "reports=1")
	s.ok("close 2", "close 3")
	s.pass(core.ColdStart)
	s.wantShares("c:24")
	s.serve(12, s.worker("d", "reports=1"))
	s.wantShares("c:2 d:22")
}

// Such a worker cannot be told from one with large shards.
func TestAWorkerThatBeginsToHangKeepsItsShareAndIsReported(t *testing.T) {
	s := serving(t)
	c, d := s.worker("c", "reports=1"), s.worker("d", "reports=1")
	s.serve(6, 2, 3, c, d)
	s.ok("close 2", "close 3")
	s.serve(20, d)
	s.wantShares("c:12 d:12")
	if w := s.g.TroubledWorkers(9, int64(s.wall)); len(w) != 1 || w[0].Process != "c" || len(w[0].Unopened) != 6 {
		t.Errorf("the troubled workers are %v", w)
	}
}

func TestAWorkerThatHangsUntilItIsKilledIsTriedEverMoreRarely(t *testing.T) {
	s := serving(t)
	for life := range uint32(4) {
		id := s.worker("c", "reports=1")
		if got := s.g.sessions[core.SessionID(id)].Failures; got != life {
			t.Fatalf("life %d begins with %d failures", life, got)
		}
		s.serve(90, 2, 3)
		s.expireSession(id)
	}
}

func TestEquallySlowWorkersKeepTheirShards(t *testing.T) {
	s := withShards(t, 24)
	s.worker("a", "reports=1")
	s.worker("b", "reports=1")
	s.pass(core.ColdStart)
	s.pass(10 * time.Minute)
	s.serve(5, 2)
	s.wantShares("a:12 b:12")
}

func TestAFailingWorkerIsTriedEverMoreRarely(t *testing.T) {
	s := serving(t)
	c := s.worker("c", "reports=1")
	for _, pause := range []int{4, 8, 16, 32, 64, 128, 256, 256} {
		if s.serve(1, 2, 3); s.answer("resign", c) != firstMoves {
			t.Fatalf("it was not tried with its first step before the pause of %d s", pause)
		}
		s.answer("opened", 2, 3)
		s.pass(time.Duration(pause-2) * time.Second)
		s.serve(1, 2, 3)
		s.wantShares("a:12 b:12")
	}
	s.serve(4, 2, 3, c)
	s.wantShares("a:8 b:8 c:8")
}

func TestABrokenShardCountsAgainstOneWorker(t *testing.T) {
	s := serving(t)
	s.ok("transfer " + shardID(0))
	s.releaseAsked()
	for range 4 {
		s.answer("resign", 2, 3)
		s.pass(time.Minute)
	}
	if n := s.g.sessions[2].Failures + s.g.sessions[3].Failures; n != 1 {
		t.Errorf("%d failures were counted", n)
	}
}

func TestAWorkerThatKeepsDyingMustOutliveItsLastLife(t *testing.T) {
	for _, name := range []string{"c%.0s", "host-100%s"} {
		s := serving(t)
		for life, most := range []int{8, firstMoves, 0, 0} {
			id := s.worker(fmt.Sprintf(name, fmt.Sprint(life)), "reports=1")
			if s.serve(4, 2, 3, id); s.g.sessions[core.SessionID(id)].shards != most {
				t.Fatalf("%s has %d shards in life %d, want %d", name, s.g.sessions[core.SessionID(id)].shards, life, most)
			}
			s.pass(core.DefaultTTL)
			s.expireSession(id)
		}
		repaired := s.worker(fmt.Sprintf(name, "9"), "reports=1")
		if s.serve(12, 2, 3, repaired); s.g.sessions[core.SessionID(repaired)].shards != 8 {
			t.Errorf("the repaired %s lacks its share", name)
		}
	}
}

func TestAWorkerThatKeepsDyingUnderNewNamesKeepsToItsFirstStep(t *testing.T) {
	for _, overlaps := range []bool{true, false} {
		s := serving(t)
		id := s.worker("pod0", "reports=1")
		s.serve(4, 2, 3, id)
		for life := 1; life <= 4; life++ {
			dead, name := id, fmt.Sprint("pod", life)
			if !overlaps {
				s.expireSession(dead)
			}
			if id = s.worker(name, "reports=1"); overlaps {
				s.expireSession(dead)
			}
			s.wantShares("a:12 b:12")
			s.serve(5, 2, 3, id)
			s.wantShares("a:11 b:11 " + name + ":2")
			if w := s.g.TroubledWorkers(9, int64(s.wall)); len(w) > 0 {
				t.Errorf("the troubled workers are %v", w)
			}
		}
		s.serve(9, 2, 3, id)
		s.wantShares("a:8 b:8 pod4:8")
	}
}

func TestAProcessWithTwoSessionsIsOneTroubledWorker(t *testing.T) {
	s := serving(t)
	for range 2 {
		s.worker("c", "reports=1")
		s.serve(15, 2, 3)
	}
	if w := s.g.TroubledWorkers(9, int64(s.wall)); len(w) != 1 || len(w[0].Unopened) != 2*firstMoves {
		t.Errorf("the troubled workers are %v", w)
	}
}

func TestDeadWorkersPassNoShardsToEachOther(t *testing.T) {
	s := serving(t)
	decide := func(kind logpb.KeeperDecision_Kind) {
		s.applyUnchecked(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: s.g.Revision(), Kind: kind, Session: 3}}})
	}
	decide(logpb.KeeperDecision_KIND_NOTE)
	s.expireSession(2)
	s.pass(time.Second)
	s.wantShares("b:12")
	decide(logpb.KeeperDecision_KIND_CANCEL)
	s.pass(0)
	s.wantShares("b:24")
}

func TestSmallSetsAreSpreadOnlyWithinTheirService(t *testing.T) {
	for want, sets := range map[string][]string{"a:4 b:2": {"0", "1", "2", "3", "4", "5"}, "a:6": {"0"}} {
		s := newScript(t, "open ctl stands=global", "declare global-control", "open w process=a", "open w process=b")
		for i := range 6 {
			s.ok(fmt.Sprintf("declare shard/%d/0000", i), fmt.Sprint("stand 2 namespace=", i))
		}
		for _, set := range sets {
			s.ok("stand 3 namespace=" + set)
		}
		s.serve(3)
		s.wantShares(want)
	}
}

func TestAnOutageReturnsTheShardsThatWorkersHaveJustInherited(t *testing.T) {
	s := serving(t)
	c := s.worker("c", "reports=1")
	s.serve(60, 2, 3, c)
	s.expireSession(2)
	s.serve(1, 3, c)
	before, fence := s.shardOwners(), s.g.LastFence()
	s.worker("b", "reports=1 outage=1 replaces=3")
	s.worker("c", fmt.Sprint("reports=1 outage=1 replaces=", c))
	if elections := s.g.LastFence() - fence; !maps.Equal(before, s.shardOwners()) || elections != 24 {
		t.Errorf("the owners were %v, and after %d elections are %v", before, elections, s.shardOwners())
	}
}

func TestAnOutageKeepsTheFormerOwnerOfAShardThatNobodyHasOpened(t *testing.T) {
	s := serving(t)
	before := s.shardOwners()
	s.expireSession(2)
	s.worker("b", "reports=1 outage=1 replaces=3")
	s.worker("a", "reports=1 outage=1 replaces=2")
	if s.pass(0); !maps.Equal(before, s.shardOwners()) {
		t.Errorf("the owners were %v, and are %v", before, s.shardOwners())
	}
}

func TestAPlannedMoveAndAShutdownShareOneFirstStep(t *testing.T) {
	s := serving(t)
	s.worker("c", "reports=1")
	s.pass(time.Second)
	plan, _ := s.g.PlanMovesAt(0, int64(s.wall))
	step := s.g.NextStep(plan, len(plan), int64(s.wall))
	if len(step) != 2 {
		t.Fatalf("the step is %v", step)
	}
	s.ok("close 2")
	for _, m := range step {
		s.apply(&logpb.Command{RequestId: m.Scope, Kind: &logpb.Command_Transfer{Transfer: m}})
	}
	s.releaseAsked()
	s.wantShares("b:22 c:2")
}
