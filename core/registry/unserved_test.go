package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

func (s *script) counted(id string) (found CensusEntry) {
	s.g.Census(int64(s.wall)).Each(func(e *CensusEntry) {
		if e.Scope.Spec.Id == id {
			found = *e
		}
	})
	return found
}

func (s *script) wantOutage(id, want string) {
	s.t.Helper()
	got := "none"
	if e := s.counted(id); e.Unserved {
		got = fmt.Sprint(e.Outage.For, " failing=", e.Outage.Failing, " attempts=", e.Outage.Attempts)
	}
	if o, _ := s.g.Failing(id, int64(s.wall)); o != s.counted(id).Outage {
		s.t.Errorf("alone, the outage of %s is %+v, but the census has %q", id, o, got)
	}
	if got != want {
		s.t.Errorf("the outage of %s is %q, want %q", id, got, want)
	}
}

func (s *script) expireLeader(id string, silent time.Duration) {
	s.t.Helper()
	s.applyUnchecked(&logpb.Command{RequestId: fmt.Sprint("expire", s.g.Revision()), Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: s.g.Revision(), Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: s.g.scopes[id].Leader, SilentNs: int64(silent),
	}}})
}

// Each pass restarts from a snapshot.
func TestOnlyAnOpenEndsTheOutageOfAShard(t *testing.T) {
	s, id := withShards(t, 1), shardID(0)
	s.pass(10 * time.Second)
	first := s.worker("a", "reports=1")
	s.pass(10 * time.Second)
	s.ok(fmt.Sprint("close ", first))
	s.wantOutage(id, "20s failing=false attempts=0")

	s.answer("resign", s.worker("b", "reports=1"))
	s.pass(10 * time.Second)
	s.wantLeader(id, "w")
	s.wantOutage(id, "30s failing=true attempts=1")

	s.maxShards = new(uint32(0))
	if s.expireLeader(id, 0); s.g.Orphans() != 1 {
		t.Fatal("the shard is no orphan")
	}
	s.wantOutage(id, "30s failing=true attempts=2")
	s.maxShards = new(uint32(8))
	last := s.worker("c", "reports=1")
	s.pass(10 * time.Second)
	s.wantOutage(id, "40s failing=true attempts=2")

	s.answer("opened", last)
	s.wantOutage(id, "none")
	s.expireLeader(id, 0)
	s.pass(time.Second)
	s.wantOutage(id, "1s failing=false attempts=0")
}

func TestACrashLoopIsOneOutage(t *testing.T) {
	const id = "global-control"
	for name, crash := range map[string]func(*script){
		"killed": func(s *script) { s.expireLeader(id, 0) },
		"failed": func(s *script) { s.ok(fmt.Sprint("close ", s.g.scopes[id].Leader, " failed=", s.g.scopes[id].Fence)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := withShards(t, 1)
			for _, want := range []string{"none", "none", "1m0s failing=true attempts=3", "1m30s failing=true attempts=4"} {
				crash(s)
				s.ok("open ctl stands=global")
				s.pass(30 * time.Second)
				s.wantOutage(id, want)
			}
			s.pass(30 * time.Second)
			s.wantOutage(id, "none")
			crash(s)
			s.wantOutage(id, "0s failing=false attempts=0")

			s.pass(time.Hour)
			s.ok("open ctl stands=global")
			crash(s)
			s.wantOutage(id, "1h0m0s failing=true attempts=1")
		})
	}
}

func TestADeadStandbyHasAttemptedNothing(t *testing.T) {
	s, id := withShards(t, 1), shardID(0)
	s.worker("a", "reports=1 ttl=2s")
	s.expireLeader(id, 2*time.Second)
	s.wantOutage(id, "0s failing=false attempts=0")
}

func TestACordonEndsAnOutage(t *testing.T) {
	s, id := withShards(t, 1), shardID(0)
	s.worker("a", "reports=1")
	s.ok("cordon-scopes " + id)
	s.wantOutage(id, "none")
	s.expireLeader(id, 0)
	s.pass(time.Hour)
	s.ok("uncordon-scopes " + id)
	s.wantOutage(id, "0s failing=false attempts=0")
}

func TestOnlyAnUnwantedLockStopsBeingAnOutage(t *testing.T) {
	s := newScript(t, "open a", "declare declared", "stand 1 scope=declared declare=1 lock=1", "stand 1 scope=service declare=1",
		"stand 1 scope=lock declare=1 lock=1", "stand 1 scope=wanted declare=1 lock=1", "cordon b", "open b", "stand 2 scope=wanted declare=1 lock=1")
	s.expireLeader("lock", 0)
	for _, idle := range []string{"", "lock"} {
		s.pass(59 * time.Minute)
		listed := s.g.Scopes()
		s.g.ExplainVacanciesAt(listed, int64(s.wall))
		for _, st := range listed {
			if e, want := s.counted(st.Spec.Id), st.Spec.Id == idle; e.Idle != want || st.Idle != want || e.Unserved == want {
				t.Errorf("%s is listed with idle=%t and counted as %+v, want idle=%t", st.Spec.Id, st.Idle, e, want)
			}
		}
	}
}
