package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// threeMembers returns a registry in which a (session 1) leads s, and b and c campaign for it.
func threeMembers(t *testing.T, lines ...string) *registrytest.Script {
	s := registrytest.NewScript(t, "declare s", "open a stands=custom priority=1", "open b stands=custom", "open c stands=custom")
	s.OK(lines...)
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
			s.Resign("s")
			s.WantLeader("s", tc.leader)
		})
	}
}

func TestACancelledHandoverReelectsOnlyOnceAndOnlySoon(t *testing.T) {
	s := threeMembers(t, "transfer s to=c", "cancel-transfer s")
	s.Resign("s")
	s.Resign("s")
	s.WantLeader("s", "b")

	s = threeMembers(t, "transfer s to=c", "cancel-transfer s")
	s.Wall += apply.ReelectTime
	s.Resign("s")
	s.WantLeader("s", "b")
}

func TestCancellingIsRefusedDuringADrain(t *testing.T) {
	s := threeMembers(t, "cordon a drain=1")
	s.Refused("cancel-transfer s", core.CodeConflict, "uncordon")
}

func TestTheEarliestDeadlineWins(t *testing.T) {
	bounded := []string{"transfer s to=b within=%v", "transfer s within=%v", "cordon a drain=1 within=%v", "retire s within=%v"}
	for _, first := range bounded {
		for _, second := range bounded {
			for within, left := range map[time.Duration]time.Duration{time.Second: time.Second, 5 * time.Second: 2 * time.Second, time.Minute: 2 * time.Second} {
				s := threeMembers(t, fmt.Sprintf(first, 5*time.Second))
				s.Wall += 3 * time.Second
				s.OK(fmt.Sprintf(second, within))
				s.WantDue(left, 1)
			}
		}
	}
	for _, unbounded := range []string{"transfer s to=c", "transfer s", "cordon a drain=1", "retire s"} {
		s := threeMembers(t, "transfer s to=b within=5s")
		s.Wall += 3 * time.Second
		s.OK(unbounded)
		s.WantDue(2*time.Second, 1)
	}
}

func TestRepeatingARequestDoesNotRestartPreparing(t *testing.T) {
	s := threeMembers(t, "open p stands=custom prepares=1", "transfer s to=p within=5s")
	records := s.Reg.History().Len()
	s.Wall += 10 * time.Second
	s.OK("transfer s to=p within=5s")
	s.WantDue(core.MaxPrepare-10*time.Second, 1)
	if n := s.Reg.History().Len() - records; n != 0 {
		t.Errorf("the repetition left %d records", n)
	}
	s.OK("resign 4 ready=s")
	s.WantDue(5*time.Second, 1)
}

func scopeNames(prefix string, n int) string {
	var names strings.Builder
	for i := range n {
		fmt.Fprintf(&names, " %s%04d", prefix, i)
	}
	return names.String()
}

func TestADrainWithATimeAsksForAllScopes(t *testing.T) {
	s := registrytest.NewScript(t, "declare"+scopeNames("s", 1024), "open a stands=custom", "open b stands=custom", "cordon a drain=1 within=10s")
	s.WantDue(10*time.Second, 1024)

	// If the successor comes later, the registrar's first request covers all scopes.
	s = registrytest.NewScript(t, "declare"+scopeNames("s", 1024), "open a stands=custom", "cordon a drain=1 within=10s", "open b stands=custom")
	moves, _ := s.Reg.PlanDrainsAt(0, int64(s.Wall))
	c := s.Command(coretest.Parse(t, "transfer s"))
	c.GetTransfer().Scope, c.GetTransfer().Reason = moves[0].Scope, moves[0].Reason
	s.ApplyUnchecked(c)
	s.WantDue(10*time.Second, 1024)
}

func TestRebalancingRespectsOperators(t *testing.T) {
	s := threeMembers(t, "transfer s to=b")
	s.Resign("s")
	s.Wall += 365 * 24 * time.Hour
	s.WantMoves(0)
	if moves := s.Reg.PlanRebalanceAt(int64(s.Wall)); len(moves) != 1 || s.Reg.AnyHoldEnds(int64(s.Wall)) {
		t.Errorf("the rebalance command plans %v, want one move", moves)
	}
	s.OK("resign 1 rests=s", "close 2", "resign 1 ready=s") // the hold ends with the leadership
	s.WantLeader("s", "c")
	s.WantMoves(1)

	s.OK("transfer s to=a reason=rebalance", "cancel-transfer s")
	s.Resign("s")
	s.WantMoves(0)
	s.Wall += apply.SettleTime
	s.WantMoves(1)

	s = threeMembers(t, "transfer s")
	s.Resign("s")
	s.WantMoves(0)
	if !s.Reg.AnyHoldEnds(int64(s.Wall)) {
		t.Error("the registrar would not look at the scope again")
	}
	s.Wall += apply.SettleTime
	s.WantMoves(1)
}

func TestAFailedPreparationBarsOnlyItsHandover(t *testing.T) {
	begin := func() *registrytest.Script {
		s := registrytest.NewScript(t, "declare s", "open a stands=custom", "open b stands=custom prepares=1", "open c stands=custom prepares=1", "cordon a drain=1")
		s.OK("resign 2 rests=s ready=s", "resign 3 rests=s ready=s")
		if s.Reg.Asked() != 0 {
			t.Fatal("a successor that has failed is asked again")
		}
		return s
	}
	s := begin()
	s.OK("expire 1")
	s.WantLeader("s", "b")

	s = begin()
	if moves, _ := s.Reg.PlanDrainsAt(0, int64(s.Wall+apply.RetryTime-time.Second)); len(moves) != 0 {
		t.Errorf("the drain retries at once: %v", moves)
	}
	if moves, _ := s.Reg.PlanDrainsAt(0, int64(s.Wall+apply.RetryTime)); len(moves) != 1 {
		t.Errorf("the drain plans %v, want a retry", moves)
	}
	s.OK("transfer s to=c")

	s = registrytest.NewScript(t, "declare s", "open a stands=custom", "open b stands=custom prepares=1 priority=1", "transfer s to=b reason=rebalance", "resign 2 rests=s ready=s")
	s.WantMoves(0)
	s.Wall += apply.RetryTime
	s.WantMoves(1)
}

func TestAScopeThatNobodyCanLeadStopsNoRebalancing(t *testing.T) {
	s := registrytest.NewScript(t, "declare bad s1 s2 s3 s4 s5", "open a stands=custom", "open b stands=custom rests=bad")
	s.WantMoves(0) // only b fails at it
	s.OK("resign 1 bad 1 rests=bad")
	s.WantMoves(2)
}

func TestAHandoverIsNotCancelledOnceItsLeaderExits(t *testing.T) {
	start := func(commands ...string) *registrytest.Script {
		return registrytest.NewScript(t, append([]string{"open a labels=" + registry.ExitsOnHandoverLabel + ":true", "stand 1 scope=s declare=1"}, commands...)...)
	}
	s := start("open b", "stand 2 scope=s", "transfer s to=b")
	s.Refused("cancel-transfer s", core.CodeConflict, "already stopping")
	s.Refused("transfer s to=a", core.CodeConflict, "already stopping")
	s.Resign("s")
	s.WantLeader("s", "b")

	s = start("open b", "stand 2 scope=s", "cordon a drain=1", "uncordon a")
	if s.Machine().Scopes["s"].Ask == nil {
		t.Error("uncordon reported the handover of an exiting leader as cancelled")
	}

	s = start("open b prepares=1", "stand 2 scope=s", "transfer s to=b") // the leader has not been told yet
	s.OK("cancel-transfer s")
	s.WantLeader("s", "a")
}

// Successors are chosen with planned loads, which one entry keeps while its commands change the real ones.
func TestAnEntryThatPlansAHandoverAndCompletesItEnds(t *testing.T) {
	s := registrytest.NewScript(t, "open z stands=custom prepares=1", "declare s", "open b stands=custom prepares=1", "open c stands=custom prepares=1",
		"declare t", "declare u", "open d stands=custom prepares=1", "transfer s to=b")
	s.WantLeader("s", "z")
	var commands []*logpb.Command
	for _, line := range []string{"transfer t", "resign 1", "transfer u"} {
		commands = append(commands, s.Command(coretest.Parse(t, line)))
	}
	token, _ := s.Reg.Token("s")
	commands[1].GetResign().GivenUp = []*logpb.Leadership{{Scope: "s", Fence: token.Fence}}
	out, err := s.Reg.Apply(s.Reg.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: commands}))
	if err != nil || out.Results[2].Code != "" {
		t.Fatal(out, err)
	}
	if u, _ := s.Reg.Scope("u"); u.Ask == nil {
		t.Error("u is not asked for")
	}
}

func TestAHandoverSeesTheEarlierCommandsOfItsEntry(t *testing.T) {
	const better = "open c stands=custom prepares=1"
	for _, c := range []struct {
		before  []string
		between string
		want    uint64
	}{
		{nil, better, 3},
		{[]string{better}, "note 3 term=1 number=1", 2},
	} {
		s := registrytest.NewScript(t, "declare x y", "open a stands=custom", "open b stands=custom prepares=1")
		s.OK(c.before...)
		entry := &logpb.Entry{WallNs: int64(s.Wall)}
		for i, line := range []string{"transfer x", c.between, "transfer y"} {
			command := s.Command(coretest.Parse(t, line))
			command.RequestId = fmt.Sprint("together-", i)
			entry.Commands = append(entry.Commands, command)
		}
		if _, err := s.Reg.Apply(s.Reg.Revision()+1, 1, coretest.MustMarshal(t, entry)); err != nil {
			t.Fatal(err)
		}
		if got := s.Machine().Scopes["y"].Ask.GetPreparing(); got != c.want {
			t.Errorf("after %q, session %d prepares, want %d", c.between, got, c.want)
		}
	}
}

func TestASessionStatesItsTimeToPrepare(t *testing.T) {
	const tenMinutes, transfer = "600000", "transfer x to=b"
	for _, c := range []struct {
		version uint32
		label   string
		lines   []string
		want    time.Duration
	}{
		{rule.Protocol10, tenMinutes, []string{transfer}, 10 * time.Minute},
		{rule.Protocol9, tenMinutes, []string{transfer}, core.MaxPrepare},
		{rule.Protocol10, "soon", []string{transfer}, core.MaxPrepare},
		{rule.Protocol10, "1", []string{transfer}, core.MaxPrepare},
		{rule.Protocol10, "9000000000000000000", []string{transfer}, 30 * time.Minute},
		{rule.Protocol10, tenMinutes, []string{"cordon a drain=1"}, 10 * time.Minute},
		{rule.Protocol10, tenMinutes, []string{"cordon a drain=1 within=5s"}, core.MaxPrepare},
		{rule.Protocol10, tenMinutes, []string{"cordon a drain=1 within=1m"}, time.Minute},
		{rule.Protocol10, tenMinutes, []string{transfer, "cordon a drain=1 within=5s"}, core.MaxPrepare},
		{rule.Protocol10, tenMinutes, []string{"cordon a drain=1", "cordon a process=p drain=1 within=5s"}, core.MaxPrepare},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := registrytest.NewScript(t, "declare x", "open a stands=custom process=p", "open b stands=custom prepares=1 labels=prepare-timeout-ms:"+c.label)
			s.Machine().State.RulesVersion = c.version
			s.Reg = registrytest.RestoreCopy(t, s.Reg)
			s.OK(c.lines...)
			s.WantDue(c.want, 1)
		})
	}
}

func TestALongPrepareDoesNotKeepTheRegistrarFromOtherScopes(t *testing.T) {
	s := registrytest.Serving(t)
	s.Workers("c", "prepares=1 labels=prepare-timeout-ms:600000")
	s.WantMoves(8)
	s.Serve(1)
	s.WantMoves(0)
}

func TestALongPrepareIsCutShortIfTheSuccessorCannotBeElected(t *testing.T) {
	for line, want := range map[string]time.Duration{
		"cordon b":                   core.MaxPrepare,
		"cordon b drain=1":           core.MaxPrepare,
		"cordon b process=p drain=1": core.MaxPrepare,
		"withdraw 2 kind=custom":     core.MaxPrepare,
		"withdraw 2 kind=shard":      10 * time.Minute,
		"cordon c":                   10 * time.Minute,
	} {
		t.Run(line, func(t *testing.T) {
			s := registrytest.NewScript(t, "declare x", "open a stands=custom",
				"open b stands=custom,shard process=p prepares=1 labels=prepare-timeout-ms:600000", "cordon a drain=1")
			s.OK("open c stands=custom", line)
			s.WantDue(want, 1)
		})
	}
}

func TestExplainShowsThatAWorkerFailsToPrepare(t *testing.T) {
	s := registrytest.Serving(t)
	c := s.Workers("c", "prepares=1")[0]
	failed := func() bool {
		e, _ := s.Reg.Explain(registrytest.ShardID(23), int64(s.Wall))
		return slices.ContainsFunc(e.Candidates, func(c registry.Candidate) bool { return c.PrepareFailed && c.HeldBack == registry.ObstacleOpening })
	}
	if s.Serve(1); failed() {
		t.Error("the first Prepare has not failed yet")
	}
	s.Pass(core.MaxPrepare)
	s.ApplyUnchecked(&logpb.Command{RequestId: "insist", Kind: &logpb.Command_Insist{Insist: &logpb.Insist{Leaderships: s.Reg.Overdue(int64(s.Wall), 8)}}})
	if s.Serve(5); len(s.Machine().Sessions[core.SessionID(c)].Preparing) == 0 || !failed() {
		t.Error("the failure is not shown during the next try")
	}
}
