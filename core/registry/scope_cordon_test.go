package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestACordonedScopeGetsNoLeader(t *testing.T) {
	for _, pending := range []string{"read", "transfer s to=x", "assign s to=w process=b" + by, "cordon w process=a drain=1"} {
		s := coordinated(t, "prepares=1")
		s.ok(pending, "cordon-scopes s")
		if v, _ := s.g.View(2, 0); v.Grants[0].Ask.Reason != core.AskCordon || v.Grants[0].Ask.To != "" {
			t.Fatalf("after %q the leader is asked for %+v", pending, v.Grants[0].Ask)
		}
		s.refused("transfer s to=x", core.CodeConflict, "uncordon it first")
		s.refused("cancel-transfer s", core.CodeConflict, "uncordon it first")
		s.ok("assign s to=x"+by, "uncordon w process=a")
		s.wantAsk("s", core.AskCordon)
		s.resign("s")
		s.ok("open late stands=custom")
		s.wantLeader("s", "")
		s.wantUnmet("s", ObstacleScopeCordoned)
		if due, _ := s.g.PlanElections(0); len(due)+len(s.g.Vacancies(1)) > 0 || s.last(core.EventSteppedDown).Reason != core.AskCordon {
			t.Fatalf("the scope counts as lacking a leader, or its record is %v", s.last(core.EventSteppedDown))
		}
		s.ok("uncordon-scopes s")
		s.wantLeader("s", "x")
	}
}

func TestAScopeCordonCanBeHurriedOrLiftedWhileTheLeaderStops(t *testing.T) {
	s := coordinated(t, "")
	s.ok("declare s fast=1", "cordon-scopes s", "uncordon-scopes s")
	s.wantAsk("s", "")
	s.resign("s") // it had begun to stop
	s.wantProcess("s", "w/a")

	s.ok("cordon-scopes s within=1m", "transfer s within=1s", "note 2")
	s.wantAsk("s", core.AskCordon)
	s.wantDue(time.Second, 1)
	s.wantProcess("s", "w/a")
	s.ok("expire 2")
	s.wantLeader("s", "")
}

func TestAScopeCordonOutlastsItsScopeAndARestore(t *testing.T) {
	s := newScript(t, "open w stands=shard", "declare shard/a/1", "cordon-scopes shard/a/1", "retire shard/a/1")
	s.resign("shard/a/1")
	s.ok("uncordon-scopes shard/a/1", "declare shard/a/1", "cordon-scopes shard/a/1", "close 1", "retire shard/a/1")
	s.g.Relocate(Relocation{})
	s.g = restoreCopy(t, s.g)
	s.ok("open w stands=shard", "declare shard/a/1")
	s.g.state.WaitNs = 0
	s.ok("open x stands=shard")
	s.wantLeader("shard/a/1", "")
	s.ok("uncordon-scopes shard/a/1")
	s.wantLeader("shard/a/1", "w")
}

// The refused commands include one that would cordon too many scopes.
func TestBadScopeCordonsChangeNothing(t *testing.T) {
	s := newScript(t, "declare a")
	s.refused("cordon-scopes a typo", core.CodeNotFound, `"typo" is not declared`)
	for n := range core.MaxScopeCordons {
		s.ok(fmt.Sprint("declare s", n), fmt.Sprint("cordon-scopes s", n))
	}
	s.refused("cordon-scopes a", core.CodeLimit, "uncordon some")
	if s.ok("cordon-scopes s0", "uncordon-scopes a"); s.g.ScopeCordon("a") != nil {
		t.Error("a refused command cordoned a scope")
	}
	for _, line := range []string{"cordon-scopes", "cordon-scopes lease/a/b", "cordon-scopes a//b", "uncordon-scopes a within=1s"} {
		if checkProposed(s.commandFor(t, line)) == nil {
			t.Errorf("%q is valid", line)
		}
	}
}

// atProtocol5 returns a script whose registry still follows the rules of release 0.4.
func atProtocol5(t *testing.T) *script {
	s := newScript(t)
	s.g.state.RulesVersion = version5
	return s
}

func TestScopeCordonsNeedProtocol6(t *testing.T) {
	s := atProtocol5(t)
	s.ok("declare a")
	s.refused("cordon-scopes a", core.CodeUnsupported, "needs protocol version 6")
}
