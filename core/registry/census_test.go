package registry_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

func readCensus(c *registry.Census) map[string]registry.ScopeStatus {
	all := map[string]registry.ScopeStatus{}
	c.Each(func(e *registry.CensusEntry) { all[e.Scope.Spec.Id] = e.Status() })
	return all
}

// disturb sends a random command, which the registry may refuse.
func disturb(s *registrytest.Script, r *rand.Rand) {
	sessions := s.Machine().State.Sessions
	session, name := sessions[r.IntN(len(sessions))].Id, fmt.Sprint("p", r.IntN(4))
	switch r.IntN(9) {
	case 0, 1:
		s.Worker(name, []string{"reports=1", "", "labels=shard-capacity:3"}[r.IntN(3)])
	case 2, 3:
		if session > 1 {
			s.Do(fmt.Sprint("close ", session))
		}
	case 4:
		s.Do([]string{"cordon", "uncordon"}[r.IntN(2)] + " w process=" + name)
	case 5:
		s.Answer([]string{"opened", "resign"}[r.IntN(2)], session)
	case 6:
		s.Do(fmt.Sprint("stand ", session, " scope=", registrytest.ShardID(r.IntN(40))))
	default:
		s.Wall += time.Duration(r.IntN(3000)) * time.Millisecond
	}
}

// A census matches the registry at the time it was taken, and reports a shard as queued if the planner would elect it.
func TestACensusAgreesWithTheListAndThePlanner(t *testing.T) {
	seen := map[registry.Vacancy]bool{}
	for seed := range uint64(40) {
		s, r := registrytest.WithShards(t, 40), rand.New(rand.NewPCG(seed, 0))
		for range 40 {
			now := int64(s.Wall)
			census, listed, troubled := s.Reg.Census(now), s.Reg.List().Scopes(), s.Reg.TroubledWorkers(99, now)
			s.Reg.ExplainVacanciesAt(listed, now)
			due, _, _ := s.Reg.PlanElectionsAt(0, now)
			for _, st := range listed {
				sc, b := s.Machine().Scopes[st.Spec.Id], s.Machine().NewForecast(now).NewBallot()
				if want := slices.Contains(due, st.Spec.Id) && s.Machine().IsPooled(sc) && !b.MayWait(sc); st.Vacancy.Queued != want {
					t.Fatalf("seed %d: %s has %+v, and the planner lists %v", seed, st.Spec.Id, st.Vacancy, due)
				}
				seen[registry.Vacancy{Reason: st.Vacancy.Reason, Queued: st.Vacancy.Queued}] = true
			}
			disturb(s, r)
			counted := readCensus(census)
			for _, want := range listed {
				if got := counted[want.Spec.Id]; !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d: the census has %+v, want %+v", seed, got, want)
				}
			}
			if got := census.TroubledWorkers(); !reflect.DeepEqual(got, troubled) {
				t.Fatalf("seed %d: the census has the troubled workers %v, want %v", seed, got, troubled)
			}
		}
	}
	for _, want := range []registry.Vacancy{
		{Reason: registry.VacantNobodyStands}, {Reason: registry.VacantCordoned}, {Reason: registry.VacantAtCapacity}, {Reason: registry.VacantStarting}, {Reason: registry.VacantRests},
		{Reason: registry.VacantStarting, Queued: true}, {Reason: registry.VacantRests, Queued: true},
	} {
		if !seen[want] {
			t.Errorf("no seed reached %+v", want)
		}
	}
}

func counted(s *registrytest.Script, id string) (found registry.CensusEntry) {
	s.Reg.Census(int64(s.Wall)).Each(func(e *registry.CensusEntry) {
		if e.Scope.Spec.Id == id {
			found = *e
		}
	})
	return found
}

func wantOutage(s *registrytest.Script, id, want string) {
	s.T.Helper()
	got := "none"
	if e := counted(s, id); e.Unserved {
		got = fmt.Sprint(e.Outage.For, " failing=", e.Outage.Failing, " attempts=", e.Outage.Attempts)
	}
	if o, _ := s.Reg.Failing(id, int64(s.Wall)); o != counted(s, id).Outage {
		s.T.Errorf("alone, the outage of %s is %+v, but the census has %q", id, o, got)
	}
	if got != want {
		s.T.Errorf("the outage of %s is %q, want %q", id, got, want)
	}
}

func expireLeader(s *registrytest.Script, id string, silent time.Duration) {
	s.T.Helper()
	s.ApplyUnchecked(&logpb.Command{RequestId: fmt.Sprint("expire", s.Reg.Revision()), Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: s.Reg.Revision(), Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: s.Machine().Scopes[id].Leader, SilentNs: int64(silent),
	}}})
}

// Each pass restarts from a snapshot.
func TestOnlyAnOpenEndsTheOutageOfAShard(t *testing.T) {
	s, id := registrytest.WithShards(t, 1), registrytest.ShardID(0)
	s.Pass(10 * time.Second)
	first := s.Worker("a", "reports=1")
	s.Pass(10 * time.Second)
	s.OK(fmt.Sprint("close ", first))
	wantOutage(s, id, "20s failing=false attempts=0")

	s.Answer("resign", s.Worker("b", "reports=1"))
	s.Pass(10 * time.Second)
	s.WantLeader(id, "w")
	wantOutage(s, id, "30s failing=true attempts=1")

	s.MaxShards = new(uint32(0))
	if expireLeader(s, id, 0); s.Reg.Orphans() != 1 {
		t.Fatal("the shard is no orphan")
	}
	wantOutage(s, id, "30s failing=true attempts=2")
	s.MaxShards = new(uint32(8))
	last := s.Worker("c", "reports=1")
	s.Pass(10 * time.Second)
	wantOutage(s, id, "40s failing=true attempts=2")

	s.Answer("opened", last)
	wantOutage(s, id, "none")
	expireLeader(s, id, 0)
	s.Pass(time.Second)
	wantOutage(s, id, "1s failing=false attempts=0")
}

func TestACrashLoopIsOneOutage(t *testing.T) {
	const id = "global-control"
	for name, crash := range map[string]func(*registrytest.Script){
		"killed": func(s *registrytest.Script) { expireLeader(s, id, 0) },
		"failed": func(s *registrytest.Script) {
			s.OK(fmt.Sprint("close ", s.Machine().Scopes[id].Leader, " failed=", s.Machine().Scopes[id].Fence))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := registrytest.WithShards(t, 1)
			for _, want := range []string{"none", "none", "1m0s failing=true attempts=3", "1m30s failing=true attempts=4"} {
				crash(s)
				s.OK("open ctl stands=global")
				s.Pass(30 * time.Second)
				wantOutage(s, id, want)
			}
			s.Pass(30 * time.Second)
			wantOutage(s, id, "none")
			crash(s)
			wantOutage(s, id, "0s failing=false attempts=0")

			s.Pass(time.Hour)
			s.OK("open ctl stands=global")
			crash(s)
			wantOutage(s, id, "1h0m0s failing=true attempts=1")
		})
	}
}

func TestADeadStandbyHasAttemptedNothing(t *testing.T) {
	s, id := registrytest.WithShards(t, 1), registrytest.ShardID(0)
	s.Worker("a", "reports=1 ttl=2s")
	expireLeader(s, id, 2*time.Second)
	wantOutage(s, id, "0s failing=false attempts=0")
}

func TestACordonEndsAnOutage(t *testing.T) {
	s, id := registrytest.WithShards(t, 1), registrytest.ShardID(0)
	s.Worker("a", "reports=1")
	s.OK("cordon-scopes " + id)
	wantOutage(s, id, "none")
	expireLeader(s, id, 0)
	s.Pass(time.Hour)
	s.OK("uncordon-scopes " + id)
	wantOutage(s, id, "0s failing=false attempts=0")
}

func TestOnlyAnUnwantedLockStopsBeingAnOutage(t *testing.T) {
	s := registrytest.NewScript(t, "open a", "declare declared", "stand 1 scope=declared declare=1 lock=1", "stand 1 scope=service declare=1",
		"stand 1 scope=lock declare=1 lock=1", "stand 1 scope=wanted declare=1 lock=1", "cordon b", "open b", "stand 2 scope=wanted declare=1 lock=1")
	expireLeader(s, "lock", 0)
	for _, idle := range []string{"", "lock"} {
		s.Pass(59 * time.Minute)
		listed := s.Reg.Scopes()
		s.Reg.ExplainVacanciesAt(listed, int64(s.Wall))
		for _, st := range listed {
			if e, want := counted(s, st.Spec.Id), st.Spec.Id == idle; e.Idle != want || st.Idle != want || e.Unserved == want {
				t.Errorf("%s is listed with idle=%t and counted as %+v, want idle=%t", st.Spec.Id, st.Idle, e, want)
			}
		}
	}
}
