package registry

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
)

// lapse releases all scopes of a session for lack of renewals.
func (s *script) lapse(id core.SessionID) {
	line := fmt.Sprint("resign ", uint64(id))
	for _, scope := range s.g.LedBy(id, core.MaxResigns) {
		line += fmt.Sprint(" ", scope, " ", s.g.scopes[scope].Fence)
	}
	s.ok(line + " lapsed=1")
}

// lastEnd returns how the latest leadership has ended.
func (s *script) lastEnd() string {
	for _, r := range slices.Backward(s.g.History().Records()) {
		if kind := core.EventKind(r.Kind); kind.EndsLeadership() {
			return kind.String() + " " + r.Reason
		}
	}
	return ""
}

func TestALapseIsAnExpiryFromProtocol9On(t *testing.T) {
	for release, before := range map[string]string{"resign 1 job 1": "resigned", "finish 1 job 1 error=stopped": "resigned", "close 1": "session-closed"} {
		for version, want := range map[int]string{8: "STEPPED_DOWN " + before, 9: "EXPIRED lease-lapsed"} {
			s := scriptAt(t, version, "open a", "stand 1 scope=job declare=1", "begin 1 job 1 k", "withdraw 1 scope=job")
			line := coretest.Parse(t, release+" lapsed=1")
			c := coretest.Commands[line.Verb](line)
			c.RequestId = "lapse"
			if s.apply(s.g.Compatible(c)); s.lastEnd() != want || s.g.scopes["job"].Abandoned != (version == 9) {
				t.Errorf("%s in protocol %d: got %s and {%v}, want %s", release, version, s.lastEnd(), s.g.scopes["job"].Scope, want)
			}
			if refused := s.g.Gate(c) != nil; refused != (version == 8) {
				t.Errorf("%s in protocol %d: refused by the gate: %t", release, version, refused)
			}
		}
	}
}

func TestALapseKeepsTheResultOfARun(t *testing.T) {
	for _, result := range []string{"", "error=unstarted"} {
		s := scriptAt(t, 9, "open a", "stand 1 scope=job declare=1", "begin 1 job 1 k", "withdraw 1 scope=job")
		if s.finish("job", result+" lapsed=1"); s.g.demand.idle["job"] == nil || len(s.jobProblems()) > 0 {
			t.Errorf("the result %q raises a problem: {%v}", result, s.g.jobs.get("job"))
		}
	}
}

func TestAfterALapseANamedScopeMovesAndARetiredOneIsLost(t *testing.T) {
	s := newScript(t, "declare s", "open a stands=custom", "open b stands=custom")
	s.lapse(1)
	s.wantLeader("s", "b")
	s.ok("retire s")
	if s.lapse(2); s.lastEnd() != "LOST lease-lapsed" || s.g.scopes["s"] != nil {
		t.Errorf("got %s", s.lastEnd())
	}
}

func TestLapsedShardsReturnUnderNewFences(t *testing.T) {
	for _, queued := range []bool{false, true} {
		s := serving(t)
		want := s.shardOwners()
		s.worker("idle", "reports=1")
		for range 2 { // the second time, they are not open yet
			fence := s.g.state.NextFence
			if queued {
				s.g.mostElections = 1
			}
			s.lapse(2)
			s.lapse(3)
			s.g.mostElections = len(want)
			if s.pass(time.Minute); !maps.Equal(s.shardOwners(), want) {
				t.Fatalf("the owners are %v, want %v", s.shardOwners(), want)
			}
			for id := range want {
				if sc := s.g.scopes[id]; sc.Fence < fence || !sc.ownedBy(sc.leader) || sc.OpenFailed || sc.leader.Failures > 0 {
					t.Fatalf("{%v} is led by {%v}", sc.Scope, sc.leader.Session)
				}
			}
		}
	}
}

func TestShardsLeaveAWorkerThatKeepsLapsing(t *testing.T) {
	for _, opens := range []bool{false, true} {
		s := serving(t)
		if s.lapse(2); opens {
			s.answer("opened", 2, 3)
		} else {
			s.pass(time.Hour)
		}
		s.g = restoreCopy(t, s.g)
		s.lapse(2)
		if s.wantShares("b:24"); (s.g.sessions[2].Failures == 0) != opens {
			t.Errorf("it had opened its shards: %t; its session is {%v}", opens, s.g.sessions[2].Session)
		}
	}
}

func TestALapseIsNotBlamedWhileOthersAreUnresponsive(t *testing.T) {
	s := serving(t)
	s.worker("idle", "reports=1")
	s.lapse(2)
	s.ok("note 3 term=1 number=1")
	s.lapse(2)
	s.wantShares("a:12 b:12")
}

func TestALapseIsForgottenAfterAMinuteOfService(t *testing.T) {
	s := serving(t)
	for range 2 {
		s.lapse(2)
		s.answer("opened", 2)
		s.pass(time.Minute)
	}
	s.wantShares("a:12 b:12")
}

func TestLapsedShardsLeaveAWorkerThatCannotTakeThem(t *testing.T) {
	for _, obstacle := range []string{"withdraw 2 kind=shard", "note 2 term=1 number=1"} {
		s := serving(t)
		s.ok(obstacle)
		s.lapse(2)
		s.wantShares("b:24")
	}
}

func TestALapseDoesNotUndoATransfer(t *testing.T) {
	s := serving(t)
	id := s.g.LedBy(2, 1)[0]
	s.ok("transfer " + id)
	s.lapse(2)
	if s.wantShares("a:11 b:13"); s.g.FormerOwner(id) != "" {
		t.Errorf("the shard is to return to %s", s.g.FormerOwner(id))
	}
}

func TestALapseThatTheStoreHasLostStaysALapse(t *testing.T) {
	s := newScript(t, "declare a b", "open a stands=custom", "withdraw 1 kind=custom")
	recovered := restoreCopy(t, s.g)
	recovered.state.JumpedTo = 100
	s.ok("resign 1 a 1", "resign 1 b 2 lapsed=1")
	if loss := recovered.LossOf(1, s.g); len(loss.Resignations) != 2 || len(loss.Lapses) != 1 || loss.Lapses[0].Scope != "b" {
		t.Errorf("got %+v", loss)
	}
}

// Elections depend on this count, so a replica that has restarted would otherwise diverge.
func TestALapseCountsRegainedShardsAsASnapshotDoes(t *testing.T) {
	s := established(t, "")
	s.lapse(4)
	if live, restored := s.g.sessions[4].regained, restoreCopy(t, s.g).sessions[4].regained; live != 20 || restored != 20 {
		t.Errorf("the worker has regained %d shards, and %d after a snapshot; want 20", live, restored)
	}
}
