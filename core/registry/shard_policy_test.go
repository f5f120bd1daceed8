package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

// workers starts a reporting worker for each letter of names.
func (s *script) workers(names, options string) (ids []uint64) {
	for _, name := range names {
		ids = append(ids, s.worker(string(name), "reports=1 "+options))
	}
	return ids
}

func TestSlowNewWorkersShareAFailover(t *testing.T) {
	s := serving(t)
	fresh := s.workers("cdef", "")
	s.serve(4)
	s.answer("opened", fresh[0])
	s.ok("withdraw 3 kind=shard", "close 2", "close 3")
	s.wantShares("c:6 d:6 e:6 f:6")
}

func TestTheQuickestNewWorkerTakesOnlyItsOwnShare(t *testing.T) {
	s := serving(t)
	s.serve(30, s.workers("cdef", "")[0])
	s.wantShares("a:8 b:6 c:4 d:2 e:2 f:2")
	s.wantMoves(0) // or the registrar would not go on to other scopes
}

func TestProtocol9LetsEveryLoadFinish(t *testing.T) {
	s := serving(t)
	s.g.state.RulesVersion = version9
	s.ok("close 2")
	loading := core.SortedKeys(s.g.opening)
	s.serve(30, s.workers("cde", "")...)
	if s.wantShares("b:12 c:4 d:4 e:4"); !slices.Equal(s.g.LedBy(3, 24), loading) {
		t.Errorf("b was loading %v, and now leads %v", loading, s.g.LedBy(3, 24))
	}
	if e, _ := s.g.Explain(loading[0], int64(s.wall)); e.Stays != ObstacleLoading {
		t.Errorf("the shard stays because of %q", e.Stays)
	}
}

func TestWorkersThatAreBackFromAnOutageRelieveTheOnlyOther(t *testing.T) {
	s := serving(t)
	ids := s.workers("cdefgh", "")
	s.serve(70, append(ids, 2, 3)...)
	for i, name := range []string{"c", "d", "e", "f"} {
		s.answer("opened", s.workers(name, fmt.Sprint("outage=1 replaces=", ids[i]))...)
	}
	s.ok("close 3", fmt.Sprint("close ", ids[4]), fmt.Sprint("close ", ids[5]))
	if n := s.g.sessions[2].shards; n != 2*24/5 {
		t.Errorf("one of five workers has %d of 24 shards", n)
	}
}

func TestACoordinatorGivesARestartNothingWhileItsEarlierSessionLasts(t *testing.T) {
	s := serving(t)
	s.workers("b", "")
	s.ok("assign " + s.g.LedBy(2, 1)[0] + " to=w leading=global-control fence=1 process=b")
	for _, sc := range s.g.HandOvers(1) {
		if sc.Successor != 3 {
			t.Errorf("the shard is moving to session %d", sc.Successor)
		}
	}
}

func TestADeadlineGivesNothingToAWorkerThatHangsInPrepare(t *testing.T) {
	for _, line := range []string{"withdraw 2 kind=shard drain=1", "cordon w process=a drain=1 within=0s", "withdraw 2 kind=shard"} {
		s := serving(t)
		s.workers("c", "prepares=1")
		s.serve(1)
		s.ok(line)
		for _, id := range s.g.LedBy(2, 24) {
			s.resign(id)
		}
		s.wantShares("b:24")
	}
}

func TestAFailedPrepareIsRetriedSoonAndReported(t *testing.T) {
	s := serving(t)
	c := s.workers("c", "prepares=1")[0]
	for try := range 12 {
		s.serve(4)
		asked := s.g.HandOvers(24)
		if len(asked) != 2 {
			t.Fatalf("try %d has %d shards", try, len(asked))
		}
		if w := s.g.TroubledWorkers(9, int64(s.wall)); (len(w) == 1) != (try > 1) {
			t.Errorf("during try %d, the troubled workers are %v", try, w)
		}
		for _, sc := range asked {
			s.ok(fmt.Sprint("resign ", c, " rests=", sc.Spec.Id, " ready=", sc.Spec.Id))
		}
	}
}

func TestTheRetriesOfAnOutageDoNotGrowWithTheWorkers(t *testing.T) {
	for _, names := range []string{"a", "abc", "abcdefghijkl"} {
		s := withShards(t, 24)
		ids := s.workers(names, "")
		for round := range 20 {
			s.pass(4 * time.Second)
			tries := 0
			for len(s.g.opening) > 0 {
				tries += s.answer("resign", ids...)
			}
			if round > 0 && tries != 24 {
				t.Fatalf("%d workers made %d tries in round %d", len(ids), tries, round)
			}
		}
		s.pass(3 * time.Second)
		s.wantShares("")
		s.serve(2, ids...)
		for _, id := range ids {
			if x := s.g.sessions[core.SessionID(id)]; x.shards != 24/len(ids) || x.Failures > 0 {
				t.Errorf("after the outage, one of %d workers has %d shards and %d failures", len(ids), x.shards, x.Failures)
			}
		}
	}
}

func TestAWorkerThatBacksOffPacesItsOwnRetries(t *testing.T) {
	s := withShards(t, 1)
	s.workers("a", "")
	s.ok("resign 2 "+shardID(0)+" 2 rests="+shardID(0), "resign 2 ready="+shardID(0))
	s.wantShares("a:1")
}

// Recorded logs guard only what Apply does, and not the plans.
func TestProtocol8StillTakesShardsFromAWorkerThatBeginsToHang(t *testing.T) {
	s := withShards(t, 24)
	s.g.state.RulesVersion = version8
	ids := s.workers("abc", "")
	s.serve(70, ids...)
	s.ok("close 2")
	s.serve(20, 3)
	s.wantShares("b:14 c:10")
	if v, _ := s.g.View(4, 0); slices.ContainsFunc(v.Grants, func(g core.Grant) bool { return g.PacedRetry }) {
		t.Error("the worker is told not to back off")
	}
}

func TestARepairedServiceStartsInSteps(t *testing.T) {
	s := withShards(t, 24)
	broken := s.workers("a", "")
	s.pass(time.Minute)
	s.answer("resign", broken...)
	s.ok("close 2")
	s.pass(time.Minute)
	s.workers("b", "")
	s.wantShares("b:8")
}

func TestADrainGivesNothingToHungWorkersEvenIfTheyAreMany(t *testing.T) {
	s := withShards(t, 24)
	ids := s.workers("abcd", "")
	s.serve(70, ids[3])
	before := s.g.sessions[2].shards + s.g.sessions[5].shards
	s.ok("cordon w process=a drain=1")
	if s.serve(2, ids[3]); s.g.sessions[5].shards != before {
		t.Errorf("the healthy worker has %d shards, want %d", s.g.sessions[5].shards, before)
	}
}
