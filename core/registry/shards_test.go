package registry

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func shardID(i int) string { return fmt.Sprintf("shard/s/%04d", i) }

// withShards returns a registry with vacant shards, in which session 1 leads global-control under fence 1.
func withShards(t *testing.T, n int) *script {
	declare := "declare"
	for i := range n {
		declare += " " + shardID(i)
	}
	return newScript(t, "open ctl stands=global", "declare global-control", declare)
}

func (s *script) worker(name, options string) uint64 {
	return s.do("open w stands=shard process=" + name + " " + options).Session
}

// pass lets time go by, restarts from a snapshot, and holds the elections that are due.
func (s *script) pass(d time.Duration) {
	s.wall, s.g = s.wall+d, restoreCopy(s.t, s.g)
	due, _, _ := s.g.PlanElectionsAt(0, int64(s.wall))
	s.applyUnchecked(&logpb.Command{RequestId: fmt.Sprint("elect", s.g.Revision()), Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: due}}})
}

// releaseAsked makes the leaders resign what they are asked for.
func (s *script) releaseAsked() {
	for _, sc := range s.g.HandOvers(core.MaxScopes) {
		if !sc.Ask.Preparing {
			s.ok(fmt.Sprint("resign ", sc.Leader.Session, " ", sc.Spec.Id, " ", sc.Fence))
		}
	}
}

// takeStep makes the moves that rebalancing may start now.
func (s *script) takeStep() {
	plan, _ := s.g.PlanMovesAt(0, int64(s.wall))
	for _, m := range s.g.NextStep(plan, len(plan), int64(s.wall)) {
		s.apply(&logpb.Command{RequestId: fmt.Sprint("move", s.g.Revision()), Kind: &logpb.Command_Transfer{Transfer: m}})
	}
	s.releaseAsked()
}

func (s *script) expireSession(id uint64) {
	s.applyUnchecked(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: s.g.Revision(), Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: id,
	}}})
}

func (s *script) shardOwners() map[string]string {
	owners := map[string]string{}
	for _, t := range s.g.Tokens()[1:] {
		owners[t.Scope] = t.Process
	}
	return owners
}

func (s *script) wantShares(want string) {
	s.t.Helper()
	shares := map[string]int{}
	for _, process := range s.shardOwners() {
		shares[process]++
	}
	if got := fmt.Sprint(shares); got != "map["+want+"]" {
		s.t.Fatalf("the shares are %s, want %s", got, want)
	}
}

// established returns a registry in which the workers a, b and c, sessions 2 to 4, have long led 20 shards each.
func established(t *testing.T, options string) *script {
	s := withShards(t, 60)
	for _, name := range []string{"a", "b", "c"} {
		s.worker(name, options)
	}
	s.pass(core.ColdStart)
	s.pass(time.Hour)
	s.wantShares("a:20 b:20 c:20")
	return s
}

func TestALoneWorkerGetsAllShardsInSteps(t *testing.T) {
	s := withShards(t, 100)
	s.worker("a", "")
	for _, want := range []string{"a:8", "a:16", "a:32", "a:100"} {
		s.wantShares(want)
		s.pass(time.Second)
	}
}

func TestAShardThatIsNamedNeverWaits(t *testing.T) {
	s := withShards(t, 20)
	s.worker("a", "")
	s.ok("stand 2 scope=" + shardID(19))
	s.wantLeader(shardID(19), "w")
}

func TestStepsGrowWhileAWorkerServes(t *testing.T) {
	s := established(t, "")
	s.worker("d", "")
	for _, want := range []int{2, 2, 4, 4, 8, 8, 15} {
		if s.takeStep(); s.g.sessions[5].shards != want {
			t.Fatalf("the new worker leads %d shards, want %d", s.g.sessions[5].shards, want)
		}
		s.pass(time.Second)
	}
}

func TestACrashLoopDoesNotInheritItsShards(t *testing.T) {
	s := established(t, "")
	second := s.worker("c", "")
	s.pass(time.Second)
	s.expireSession(4)
	s.wantShares("a:20 b:20 c:20")
	s.pass(3 * time.Second)
	s.worker("c", "")
	s.pass(time.Second)
	s.expireSession(second)
	s.wantShares("a:30 b:30")
}

func TestNothingExceedsACapacity(t *testing.T) {
	s := established(t, "labels=shard-capacity:25")
	s.ok("cordon w process=c drain=1")
	s.releaseAsked()
	s.wantShares("a:25 b:25 c:10")
	kept := s.g.LedBy(4, 1)[0]
	s.refused("transfer "+kept+" to=w process=a", core.CodeConflict, "too many")
	s.ok("assign " + kept + " to=w process=a leading=global-control fence=1")
	s.expireSession(4)
	s.wantShares("a:25 b:25")
	vacant := s.g.Vacancies(1)
	s.g.ExplainVacancies(vacant)
	if a, _ := s.g.Assignment(kept, int64(s.wall)); vacant[0].Vacancy.Reason != VacantAtCapacity || a.Unmet != ObstacleAtCapacity || s.g.ShardsWithoutRoom() != 10 {
		t.Errorf("%d shards lack room; the reasons are %v and %s", s.g.ShardsWithoutRoom(), vacant[0].Vacancy, a.Unmet)
	}
	s.worker("d", "labels=shard-capacity:12")
	s.pass(time.Minute)
	s.takeStep()
	s.wantShares("a:24 b:24 d:12")
}

func TestAWorkerPreparesForFewShardsAtOnce(t *testing.T) {
	for _, cause := range []string{"read", "cordon w process=a drain=1", "withdraw 2 kind=shard drain=1"} {
		s := withShards(t, 24)
		s.worker("a", "")
		s.pass(time.Minute)
		s.worker("b", "prepares=1")
		s.pass(time.Minute)
		s.ok(cause)
		s.takeStep()
		first := slices.Sorted(maps.Keys(s.g.sessions[3].preparing))
		s.wantShares("a:24")
		s.ok("resign 3 ready=" + first[0])
		s.takeStep()
		s.wantShares("a:23 b:1")
		if next := len(s.g.sessions[3].preparing); len(first) != 8 || next != 8 {
			t.Errorf("%s: it prepares for %d shards and then for %d, want 8", cause, len(first), next)
		}
	}
}

func TestShardsReturnToTheirOwners(t *testing.T) {
	all := func(s *script, format string) {
		for i, name := range []string{"c", "b", "a"} {
			s.worker(name, fmt.Sprintf(format, 4-i))
			s.pass(700 * time.Millisecond)
		}
	}
	for name, event := range map[string]func(*script){
		"sessions outlast an outage": func(s *script) { all(s, "outage=1 replaces=%d") },
		"sessions expire in turn": func(s *script) {
			for id := range uint64(3) {
				s.expireSession(2 + id)
			}
			all(s, "replaces=%d")
		},
		"one session expires, and its process is back first": func(s *script) {
			s.expireSession(4)
			all(s, "outage=1 replaces=%d")
		},
		"all restart": func(s *script) {
			s.ok("close 2", "close 3", "close 4")
			all(s, "ttl=%ds")
			s.pass(time.Second)
		},
		"all are cordoned": func(s *script) {
			ids := strings.Join(slices.Sorted(maps.Keys(s.shardOwners())), " ")
			s.ok("cordon-scopes " + ids)
			s.releaseAsked()
			s.wantShares("")
			s.pass(time.Minute)
			s.ok("uncordon-scopes " + ids)
		},
		"one is killed, and restarts within its lease": func(s *script) {
			s.worker("b", "")
			s.pass(time.Second)
			s.takeStep()
			s.expireSession(3)
		},
		"one restarts": func(s *script) {
			s.ok("withdraw 3 kind=shard drain=1")
			s.releaseAsked()
			s.ok("close 3")
			s.worker("b", "")
			s.pass(time.Minute)
			s.takeStep()
		},
	} {
		s := established(t, "")
		before := s.shardOwners()
		if event(s); !maps.Equal(before, s.shardOwners()) {
			t.Errorf("%s: the owners were %v, and are %v", name, before, s.shardOwners())
		}
		s.wantMoves(0)
	}
}

func TestTwoLiveProcessesWithOneNameBothGetShards(t *testing.T) {
	s := established(t, "")
	twin := s.worker("b", "")
	s.pass(time.Minute)
	if s.takeStep(); s.g.sessions[core.SessionID(twin)].shards == 0 {
		t.Error("the second process still waits for the first one's shards")
	}
}

func TestAFailoverWaitsOnlyIfAllSuccessorsAreNew(t *testing.T) {
	s := established(t, "")
	s.worker("d", "")
	s.ok("close 2", "close 3")
	s.wantShares("c:30 d:30")
	s.ok("close 4")
	s.wantShares("d:30")
	s.pass(core.ColdStart)
	s.wantShares("d:60")
}

func TestAFailoverDoesNotWaitForAProcessThatHasJustResumed(t *testing.T) {
	s := established(t, "")
	s.worker("c", "outage=1 replaces=4")
	s.expireSession(2)
	s.wantShares("b:40 c:20")
}

func TestAResumedWorkerIsTheFormerOwnerOfOnlyItsOwnShards(t *testing.T) {
	s := withShards(t, 2)
	first := s.worker("a", "reports=1")
	s.pass(time.Minute)
	s.worker("a", fmt.Sprint("reports=1 outage=1 replaces=", first))
	own := s.last(core.EventElected)
	s.ok("declare shard/other/00 shard/other/01")
	if a, b := core.DetailsOf(own).Basis, core.DetailsOf(s.last(core.EventElected)).Basis; a != core.BasisFormerOwner || b != core.BasisOnlyCandidate {
		t.Errorf("it won its own shard as %q, and a new one as %q", a, b)
	}
}

func TestTheLastOwnerOfAllShardsIsNotFlooded(t *testing.T) {
	s := established(t, "")
	s.ok("close 3", "close 4")
	s.pass(time.Hour)
	s.ok("close 2")
	s.worker("a", "")
	s.worker("b", "")
	s.pass(core.ColdStart)
	s.wantShares("a:31 b:29")
}

func TestAStoppedCoordinatorIsReportedIfItKeepsAWorkerIdle(t *testing.T) {
	s := established(t, "")
	for scope, process := range s.shardOwners() {
		s.ok("assign " + scope + " to=w leading=global-control fence=1 process=" + process)
	}
	for _, step := range []struct {
		line string
		want int
	}{{"close 1", 0}, {"open w stands=shard", 1}, {"open ctl stands=global", 0}} {
		s.ok(step.line)
		if got := s.g.OrphanedAssignments(9, int64(s.wall+time.Minute)); len(got) != step.want {
			t.Errorf("after %s: got %v, want %d", step.line, got, step.want)
		}
	}
}

func TestASiblingPreparesForATransferWithoutASuccessor(t *testing.T) {
	s := established(t, "prepares=1")
	s.ok("transfer " + shardID(0))
	if sc, _ := s.g.Scope(shardID(0)); !sc.Ask.Preparing {
		t.Error("the leader is asked before a successor has prepared")
	}
}
