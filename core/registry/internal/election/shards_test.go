package election_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

func TestALoneWorkerGetsAllShardsInSteps(t *testing.T) {
	s := registrytest.WithShards(t, 100)
	s.Worker("a", "")
	for _, want := range []string{"a:8", "a:16", "a:32", "a:100"} {
		s.WantShares(want)
		s.Pass(time.Second)
	}
}

func TestAShardThatIsNamedNeverWaits(t *testing.T) {
	s := registrytest.WithShards(t, 20)
	s.Worker("a", "")
	s.OK("stand 2 scope=" + registrytest.ShardID(19))
	s.WantLeader(registrytest.ShardID(19), "w")
}

func TestStepsGrowWhileAWorkerServes(t *testing.T) {
	s := registrytest.Established(t, "")
	s.Worker("d", "")
	for _, want := range []int{2, 2, 4, 4, 8, 8, 15} {
		if s.TakeStep(); s.Machine().Sessions[5].Shards != want {
			t.Fatalf("the new worker leads %d shards, want %d", s.Machine().Sessions[5].Shards, want)
		}
		s.Pass(time.Second)
	}
}

func TestACrashLoopDoesNotInheritItsShards(t *testing.T) {
	s := registrytest.Established(t, "")
	second := s.Worker("c", "")
	s.Pass(time.Second)
	s.ExpireSession(4)
	s.WantShares("a:20 b:20 c:20")
	s.Pass(3 * time.Second)
	s.Worker("c", "")
	s.Pass(time.Second)
	s.ExpireSession(second)
	s.WantShares("a:30 b:30")
}

func TestNothingExceedsACapacity(t *testing.T) {
	s := registrytest.Established(t, "labels=shard-capacity:25")
	s.OK("cordon w process=c drain=1")
	s.ReleaseRequested()
	s.WantShares("a:25 b:25 c:10")
	kept := s.Reg.LedBy(4, 1)[0]
	s.Refused("transfer "+kept+" to=w process=a", core.CodeConflict, "too many")
	s.OK("assign " + kept + " to=w process=a leading=global-control fence=1")
	s.ExpireSession(4)
	s.WantShares("a:25 b:25")
	vacant := s.Reg.Vacancies(1)
	s.Reg.ExplainVacancies(vacant)
	if a, _ := s.Reg.Assignment(kept, int64(s.Wall)); vacant[0].Vacancy.Reason != registry.VacantAtCapacity || a.Unmet != registry.ObstacleAtCapacity || s.Reg.ShardsWithoutRoom() != 10 {
		t.Errorf("%d shards lack room; the reasons are %v and %s", s.Reg.ShardsWithoutRoom(), vacant[0].Vacancy, a.Unmet)
	}
	s.Worker("d", "labels=shard-capacity:12")
	s.Pass(time.Minute)
	s.TakeStep()
	s.WantShares("a:24 b:24 d:12")
}

func TestAWorkerPreparesForFewShardsAtOnce(t *testing.T) {
	for _, cause := range []string{"read", "cordon w process=a drain=1", "withdraw 2 kind=shard drain=1"} {
		s := registrytest.WithShards(t, 24)
		s.Worker("a", "")
		s.Pass(time.Minute)
		s.Worker("b", "prepares=1")
		s.Pass(time.Minute)
		s.OK(cause)
		s.TakeStep()
		first := slices.Sorted(maps.Keys(s.Machine().Sessions[3].Preparing))
		s.WantShares("a:24")
		s.OK("resign 3 ready=" + first[0])
		s.TakeStep()
		s.WantShares("a:23 b:1")
		if next := len(s.Machine().Sessions[3].Preparing); len(first) != 8 || next != 8 {
			t.Errorf("%s: it prepares for %d shards and then for %d, want 8", cause, len(first), next)
		}
	}
}

func TestShardsReturnToTheirOwners(t *testing.T) {
	all := func(s *registrytest.Script, format string) {
		for i, name := range []string{"c", "b", "a"} {
			s.Worker(name, fmt.Sprintf(format, 4-i))
			s.Pass(700 * time.Millisecond)
		}
	}
	for name, event := range map[string]func(*registrytest.Script){
		"sessions outlast an outage": func(s *registrytest.Script) { all(s, "outage=1 replaces=%d") },
		"sessions expire in turn": func(s *registrytest.Script) {
			for id := range uint64(3) {
				s.ExpireSession(2 + id)
			}
			all(s, "replaces=%d")
		},
		"one session expires, and its process is back first": func(s *registrytest.Script) {
			s.ExpireSession(4)
			all(s, "outage=1 replaces=%d")
		},
		"all restart": func(s *registrytest.Script) {
			s.OK("close 2", "close 3", "close 4")
			all(s, "ttl=%ds")
			s.Pass(time.Second)
		},
		"all are cordoned": func(s *registrytest.Script) {
			ids := strings.Join(slices.Sorted(maps.Keys(s.ShardOwners())), " ")
			s.OK("cordon-scopes " + ids)
			s.ReleaseRequested()
			s.WantShares("")
			s.Pass(time.Minute)
			s.OK("uncordon-scopes " + ids)
		},
		"one is killed, and restarts within its lease": func(s *registrytest.Script) {
			s.Worker("b", "")
			s.Pass(time.Second)
			s.TakeStep()
			s.ExpireSession(3)
		},
		"one restarts": func(s *registrytest.Script) {
			s.OK("withdraw 3 kind=shard drain=1")
			s.ReleaseRequested()
			s.OK("close 3")
			s.Worker("b", "")
			s.Pass(time.Minute)
			s.TakeStep()
		},
	} {
		s := registrytest.Established(t, "")
		before := s.ShardOwners()
		if event(s); !maps.Equal(before, s.ShardOwners()) {
			t.Errorf("%s: the owners were %v, and are %v", name, before, s.ShardOwners())
		}
		s.WantMoves(0)
	}
}

func TestTwoLiveProcessesWithOneNameBothGetShards(t *testing.T) {
	s := registrytest.Established(t, "")
	twin := s.Worker("b", "")
	s.Pass(time.Minute)
	if s.TakeStep(); s.Machine().Sessions[core.SessionID(twin)].Shards == 0 {
		t.Error("the second process still waits for the first one's shards")
	}
}

func TestAFailoverWaitsOnlyIfAllSuccessorsAreNew(t *testing.T) {
	s := registrytest.Established(t, "")
	s.Worker("d", "")
	s.OK("close 2", "close 3")
	s.WantShares("c:30 d:30")
	s.OK("close 4")
	s.WantShares("d:30")
	s.Pass(core.ColdStart)
	s.WantShares("d:60")
}

func TestAFailoverDoesNotWaitForAProcessThatHasJustResumed(t *testing.T) {
	s := registrytest.Established(t, "")
	s.Worker("c", "outage=1 replaces=4")
	s.ExpireSession(2)
	s.WantShares("b:40 c:20")
}

func TestAResumedWorkerIsTheFormerOwnerOfOnlyItsOwnShards(t *testing.T) {
	s := registrytest.WithShards(t, 2)
	first := s.Worker("a", "reports=1")
	s.Pass(time.Minute)
	s.Worker("a", fmt.Sprint("reports=1 outage=1 replaces=", first))
	own := s.LastRecord(core.EventElected)
	s.OK("declare shard/other/00 shard/other/01")
	if a, b := core.DetailsOf(own).Basis, core.DetailsOf(s.LastRecord(core.EventElected)).Basis; a != core.BasisFormerOwner || b != core.BasisOnlyCandidate {
		t.Errorf("it won its own shard as %q, and a new one as %q", a, b)
	}
}

func TestTheLastOwnerOfAllShardsIsNotFlooded(t *testing.T) {
	s := registrytest.Established(t, "")
	s.OK("close 3", "close 4")
	s.Pass(time.Hour)
	s.OK("close 2")
	s.Worker("a", "")
	s.Worker("b", "")
	s.Pass(core.ColdStart)
	s.WantShares("a:31 b:29")
}

func TestAStoppedCoordinatorIsReportedIfItKeepsAWorkerIdle(t *testing.T) {
	s := registrytest.Established(t, "")
	for scope, process := range s.ShardOwners() {
		s.OK("assign " + scope + " to=w leading=global-control fence=1 process=" + process)
	}
	for _, step := range []struct {
		line string
		want int
	}{{"close 1", 0}, {"open w stands=shard", 1}, {"open ctl stands=global", 0}} {
		s.OK(step.line)
		if got := s.Reg.OrphanedAssignments(9, int64(s.Wall+time.Minute)); len(got) != step.want {
			t.Errorf("after %s: got %v, want %d", step.line, got, step.want)
		}
	}
}

func TestASiblingPreparesForATransferWithoutASuccessor(t *testing.T) {
	s := registrytest.Established(t, "prepares=1")
	s.OK("transfer " + registrytest.ShardID(0))
	if sc, _ := s.Reg.Scope(registrytest.ShardID(0)); !sc.Ask.Preparing {
		t.Error("the leader is asked before a successor has prepared")
	}
}
