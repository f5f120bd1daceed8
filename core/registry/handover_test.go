package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// threeMembers returns a registry in which a (session 1) leads s, and b and c campaign for it.
func threeMembers(t *testing.T, lines ...string) *script {
	s := newScript(t, "declare s", "open a stands=custom priority=1", "open b stands=custom", "open c stands=custom")
	s.ok(lines...)
	return s
}

func TestWhoLeadsAfterAHandover(t *testing.T) {
	for name, tc := range map[string]struct{ commands, leader string }{
		"the named successor":                    {"transfer s to=c", "c"},
		"an unresponsive successor is skipped":   {"transfer s to=b; note 2", "c"},
		"a successor that is heard again counts": {"transfer s to=c; note 3; cancel 3", "c"},
		"all others are unresponsive":            {"transfer s to=b; note 2; note 3", "a"},
		"the leader backs off as well":           {"transfer s to=b; note 2; note 3; resign 1 rests=s", "b"},
		"evict keeps the successor":              {"transfer s to=c; transfer s within=0s", "c"},
		"resign --within keeps the successor":    {"transfer s to=c; transfer s within=5s", "c"},
		"a drain keeps the successor":            {"transfer s to=c; cordon a drain=1 within=0s", "c"},
		"a later transfer names another":         {"transfer s to=b within=5s; transfer s to=c", "c"},
		"cancelled":                              {"transfer s to=b; cancel-transfer s", "a"},
		"cancelled by a transfer to the leader":  {"transfer s to=b; transfer s to=a", "a"},
		"uncordoned":                             {"cordon a drain=1; uncordon a", "a"},
		"cancelled, then requested again":        {"transfer s to=b; cancel-transfer s; transfer s", "b"},
		"cancelled, but the leader backs off":    {"transfer s to=c; cancel-transfer s; resign 1 rests=s", "b"},
		"cancelled, but the leader is cordoned":  {"transfer s to=c; cancel-transfer s; cordon a", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			s := threeMembers(t, strings.Split(tc.commands, "; ")...)
			s.resign("s")
			s.wantLeader("s", tc.leader)
		})
	}
}

func TestACancelledHandoverReelectsOnlyOnceAndOnlySoon(t *testing.T) {
	s := threeMembers(t, "transfer s to=c", "cancel-transfer s")
	s.resign("s")
	s.resign("s")
	s.wantLeader("s", "b")

	s = threeMembers(t, "transfer s to=c", "cancel-transfer s")
	s.wall += reelectTime
	s.resign("s")
	s.wantLeader("s", "b")
}

func TestCancellingIsRefusedDuringADrain(t *testing.T) {
	s := threeMembers(t, "cordon a drain=1")
	s.refused("cancel-transfer s", core.CodeConflict, "uncordon")
}

func TestTheEarliestDeadlineWins(t *testing.T) {
	bounded := []string{"transfer s to=b within=%v", "transfer s within=%v", "cordon a drain=1 within=%v", "retire s within=%v"}
	for _, first := range bounded {
		for _, second := range bounded {
			for within, left := range map[time.Duration]time.Duration{time.Second: time.Second, 5 * time.Second: 2 * time.Second, time.Minute: 2 * time.Second} {
				s := threeMembers(t, fmt.Sprintf(first, 5*time.Second))
				s.wall += 3 * time.Second
				s.ok(fmt.Sprintf(second, within))
				s.wantDue(left, 1)
			}
		}
	}
	for _, unbounded := range []string{"transfer s to=c", "transfer s", "cordon a drain=1", "retire s"} {
		s := threeMembers(t, "transfer s to=b within=5s")
		s.wall += 3 * time.Second
		s.ok(unbounded)
		s.wantDue(2*time.Second, 1)
	}
}

func TestRepeatingARequestDoesNotRestartPreparing(t *testing.T) {
	s := threeMembers(t, "open p stands=custom prepares=1", "transfer s to=p within=5s")
	records := s.g.History().Len()
	s.wall += 10 * time.Second
	s.ok("transfer s to=p within=5s")
	s.wantDue(core.MaxPrepare-10*time.Second, 1)
	if n := s.g.History().Len() - records; n != 0 {
		t.Errorf("the repetition left %d records", n)
	}
	s.ok("resign 4 ready=s")
	s.wantDue(5*time.Second, 1)
}

func scopeNames(prefix string, n int) string {
	var names strings.Builder
	for i := range n {
		fmt.Fprintf(&names, " %s%04d", prefix, i)
	}
	return names.String()
}

func TestADrainWithATimeAsksForAllScopes(t *testing.T) {
	s := newScript(t, "declare"+scopeNames("s", 1024), "open a stands=custom", "open b stands=custom", "cordon a drain=1 within=10s")
	s.wantDue(10*time.Second, 1024)

	// If the successor comes later, the registrar's first request covers all scopes.
	s = newScript(t, "declare"+scopeNames("s", 1024), "open a stands=custom", "cordon a drain=1 within=10s", "open b stands=custom")
	moves, _ := s.g.PlanDrainsAt(0, int64(s.wall))
	c := s.command(coretest.Parse(t, "transfer s"))
	c.GetTransfer().Scope, c.GetTransfer().Reason = moves[0].Scope, moves[0].Reason
	s.applyUnchecked(c)
	s.wantDue(10*time.Second, 1024)
}

func TestRebalancingRespectsOperators(t *testing.T) {
	s := threeMembers(t, "transfer s to=b")
	s.resign("s")
	s.wall += 365 * 24 * time.Hour
	s.wantMoves(0)
	if moves := s.g.PlanRebalanceAt(int64(s.wall)); len(moves) != 1 || s.g.AnyHoldEnds(int64(s.wall)) {
		t.Errorf("the rebalance command plans %v, want one move", moves)
	}
	s.ok("resign 1 rests=s", "close 2", "resign 1 ready=s") // the hold ends with the leadership
	s.wantLeader("s", "c")
	s.wantMoves(1)

	s.ok("transfer s to=a reason=rebalance", "cancel-transfer s")
	s.resign("s")
	s.wantMoves(0)
	s.wall += settleTime
	s.wantMoves(1)

	s = threeMembers(t, "transfer s")
	s.resign("s")
	s.wantMoves(0)
	if !s.g.AnyHoldEnds(int64(s.wall)) {
		t.Error("the registrar would not look at the scope again")
	}
	s.wall += settleTime
	s.wantMoves(1)
}

func TestAFailedPreparationBarsOnlyItsHandover(t *testing.T) {
	begin := func() *script {
		s := newScript(t, "declare s", "open a stands=custom", "open b stands=custom prepares=1", "open c stands=custom prepares=1", "cordon a drain=1")
		s.ok("resign 2 rests=s ready=s", "resign 3 rests=s ready=s")
		if s.g.Asked() != 0 {
			t.Fatal("a successor that has failed is asked again")
		}
		return s
	}
	s := begin()
	s.ok("expire 1")
	s.wantLeader("s", "b")

	s = begin()
	if moves, _ := s.g.PlanDrainsAt(0, int64(s.wall+retryTime-time.Second)); len(moves) != 0 {
		t.Errorf("the drain retries at once: %v", moves)
	}
	if moves, _ := s.g.PlanDrainsAt(0, int64(s.wall+retryTime)); len(moves) != 1 {
		t.Errorf("the drain plans %v, want a retry", moves)
	}
	s.ok("transfer s to=c")

	s = newScript(t, "declare s", "open a stands=custom", "open b stands=custom prepares=1 priority=1", "transfer s to=b reason=rebalance", "resign 2 rests=s ready=s")
	s.wantMoves(0)
	s.wall += retryTime
	s.wantMoves(1)
}

func TestAScopeThatNobodyCanLeadStopsNoRebalancing(t *testing.T) {
	s := newScript(t, "declare bad s1 s2 s3 s4 s5", "open a stands=custom", "open b stands=custom rests=bad")
	s.wantMoves(0) // only b fails at it
	s.ok("resign 1 bad 1 rests=bad")
	s.wantMoves(2)
}

func TestARestoreWaitsOnlyForLiveSessions(t *testing.T) {
	for name, jump := range map[string]func(s *script, given time.Duration){
		"restore": func(s *script, given time.Duration) {
			s.g.Relocate(Relocation{JumpTo: JumpTo(s.g.HighestGiven(), 0), LongestTTL: given})
		},
		"jump": func(s *script, given time.Duration) {
			c := s.command(coretest.Parse(t, "read"))
			c.Kind = &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: s.g.HighestGiven(), LongestTtlNs: int64(given)}}
			s.applyUnchecked(c)
		},
	} {
		s := newScript(t, "declare s", "open a ttl=1h", "close 1", "open b ttl=5s")
		for _, step := range []struct{ given, wait time.Duration }{{time.Second, 5 * time.Second}, {time.Second, 5 * time.Second}, {time.Minute, time.Minute}} {
			if jump(s, step.given); s.g.Wait() != step.wait {
				t.Errorf("%s: elections wait for %v, want %v", name, s.g.Wait(), step.wait)
			}
		}
		scopes := s.g.Scopes()
		if s.g.ExplainVacancies(scopes); scopes[0].Vacancy.Wait != time.Minute {
			t.Errorf("%s: the vacancy is explained as %+v", name, scopes[0].Vacancy)
		}
	}
}

// A restore on raft ends with a jump in the log. For an old backup that follows the rules of version 1.
func TestARestoreOfAnOldBackupForgetsEndedSessions(t *testing.T) {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
	s.ok("bootstrap", "open a ttl=1h", "close 1")
	s.g.Relocate(Relocation{LongestTTL: time.Second})
	s.applyUnchecked(&logpb.Command{RequestId: "jump", Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: s.g.HighestGiven()}}})
	if !s.g.JumpedOver(1) || s.g.Wait() != time.Second {
		t.Errorf("elections wait for %v, want 1s", s.g.Wait())
	}
}

func TestAHandoverIsNotCancelledOnceItsLeaderExits(t *testing.T) {
	start := func(commands ...string) *script {
		return newScript(t, append([]string{"open a labels=" + ExitsOnHandoverLabel + ":true", "stand 1 scope=s declare=1"}, commands...)...)
	}
	s := start("open b", "stand 2 scope=s", "transfer s to=b")
	s.refused("cancel-transfer s", core.CodeConflict, "already stopping")
	s.refused("transfer s to=a", core.CodeConflict, "already stopping")
	s.resign("s")
	s.wantLeader("s", "b")

	s = start("open b", "stand 2 scope=s", "cordon a drain=1", "uncordon a")
	if s.g.scopes["s"].Ask == nil {
		t.Error("uncordon reported the handover of an exiting leader as cancelled")
	}

	s = start("open b prepares=1", "stand 2 scope=s", "transfer s to=b") // the leader has not been told yet
	s.ok("cancel-transfer s")
	s.wantLeader("s", "a")
}

// Successors are chosen with planned loads, which one entry keeps while its commands change the real ones.
func TestAnEntryThatPlansAHandoverAndCompletesItEnds(t *testing.T) {
	s := newScript(t, "open z stands=custom prepares=1", "declare s", "open b stands=custom prepares=1", "open c stands=custom prepares=1",
		"declare t", "declare u", "open d stands=custom prepares=1", "transfer s to=b")
	s.wantLeader("s", "z")
	var commands []*logpb.Command
	for _, line := range []string{"transfer t", "resign 1", "transfer u"} {
		commands = append(commands, s.command(coretest.Parse(t, line)))
	}
	token, _ := s.g.Token("s")
	commands[1].GetResign().GivenUp = []*logpb.Leadership{{Scope: "s", Fence: token.Fence}}
	out, err := s.g.Apply(s.g.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: commands}))
	if err != nil || out.Results[2].Code != "" {
		t.Fatal(out, err)
	}
	if u, _ := s.g.Scope("u"); u.Ask == nil {
		t.Error("u is not asked for")
	}
}
