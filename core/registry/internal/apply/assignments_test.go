package apply_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// coordinated returns a script in which ctl (session 1) leads global-control and w/a (session 2) leads the scope s.
// Sessions 3 and 4 are w/b and x/c.
func coordinated(t *testing.T, options string) *registrytest.Script {
	return registrytest.NewScript(t, "open ctl stands=global", "declare global-control", "open w process=a stands=custom "+options, "declare s",
		"open w process=b stands=custom "+options, "open x process=c stands=custom "+options)
}

func wantUnmet(s *registrytest.Script, scope string, want registry.Obstacle) {
	s.T.Helper()
	if got, ok := s.Reg.Assignment(scope, int64(s.Wall)); !ok || got.Unmet != want {
		s.T.Fatalf("the assignment of %s: %+v, want the obstacle %q", scope, got, want)
	}
}

// follow does what the registrar does for unmet assignments, and returns how many handovers it planned.
func follow(s *registrytest.Script) int {
	s.T.Helper()
	moves, _ := s.Reg.PlanAssignmentsAt(0, int64(s.Wall))
	for _, m := range moves {
		s.OK("follow " + m.Scope)
	}
	return len(moves)
}

func TestAnAssignmentIsAnOrderlyHandoverThatNamesTheCoordinator(t *testing.T) {
	s := coordinated(t, "prepares=1")
	if r := s.Do("assign s to=w process=b" + registrytest.AsCoordinator); r.Changed != 1 || r.Unmet != 1 {
		t.Fatal(r)
	}
	wantUnmet(s, "s", registry.ObstacleMoving)
	if v, _ := s.Reg.View(2, 0); v.Grants[0].Ask != nil {
		t.Fatal("the leader was asked before its successor had prepared")
	}
	s.OK("resign 3 ready=s")
	s.Resign("s")
	s.WantProcess("s", "w/b")
	wantUnmet(s, "s", "")
	for kind, process := range map[core.EventKind]string{
		core.EventAssigned: "b", core.EventDrainRequested: "a", core.EventSteppedDown: "a", core.EventElected: "b",
	} {
		want := core.Details{Process: process, Coordinator: "ctl", CoordinatorScope: "global-control", CoordinatorFence: 1}
		if kind == core.EventElected {
			want.Basis = core.BasisAssigned
		}
		if got := core.DetailsOf(s.LastRecord(kind)); got != want {
			t.Errorf("%v: %+v, want %+v", kind, got, want)
		}
	}
	head := s.Reg.History().Last()
	if r := s.Do("assign s to=w process=b" + registrytest.AsCoordinator); r.Code != "" || r.Changed+r.Unmet != 0 || s.Reg.History().Last() != head {
		t.Errorf("repeating an assignment: %v", r)
	}
}

func TestARefusedAssignmentChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		before   []string
		line     string
		code     core.Code
		required uint64
	}{
		"replaced":        {[]string{"open next stands=global", "expire 1"}, "assign s to=x" + registrytest.AsCoordinator, core.CodeStale, 3},
		"elected again":   {[]string{"resign 1 global-control 1"}, "assign s to=x" + registrytest.AsCoordinator, core.CodeStale, 3},
		"vacant":          {[]string{"expire 1"}, "assign s to=x" + registrytest.AsCoordinator, core.CodeStale, 3},
		"stale clearing":  {[]string{"assign s to=w" + registrytest.AsCoordinator, "expire 1"}, "assign s" + registrytest.AsCoordinator, core.CodeStale, 3},
		"undeclared":      {nil, "assign s to=x leading=other fence=1", core.CodeStale, 3},
		"future fence":    {nil, "assign s to=x leading=global-control fence=9", core.CodeStale, 1},
		"another member":  {nil, "assign s to=x leading=global-control fence=1 as=x", core.CodeStale, 1},
		"one is unknown":  {nil, "assign s typo to=x" + registrytest.AsCoordinator, core.CodeNotFound, 0},
		"one is retiring": {[]string{"declare r", "retire r"}, "assign s r to=x" + registrytest.AsCoordinator, core.CodeRetiring, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := coordinated(t, "")
			s.OK(c.before...)
			scope, head := s.Machine().Scopes["s"].Scope, s.Reg.History().Last()
			if r := s.Do(c.line); r.Code != string(c.code) || r.Fence != c.required {
				t.Errorf("got %v, want %s with the fence %d", r, c.code, c.required)
			}
			if s.Machine().Scopes["s"].Scope != scope || s.Reg.History().Last() != head {
				t.Error("the refused command changed the scope or left a record")
			}
		})
	}
}

func TestTheFenceIsCheckedWhereTheAssignmentIsInItsEntry(t *testing.T) {
	s := coordinated(t, "")
	out := s.Entry(t, "assign s to=x"+registrytest.AsCoordinator+"\nexpire 1\nassign s to=w"+registrytest.AsCoordinator)
	if strings.Count(out, "assign: ok") != 1 || !strings.Contains(out, "assign: stale-token") || s.Machine().Scopes["s"].Assigned.MemberId != "x" {
		t.Error(out)
	}
}

// The invalid commands include one with too many assignments.
func TestInvalidPlacementCommands(t *testing.T) {
	many := strings.Repeat("s ", core.MaxAssignments+1)
	for line, field := range map[string]string{
		"assign" + registrytest.AsCoordinator: "assignments", "assign " + many + registrytest.AsCoordinator: "assignments", "assign s s to=w" + registrytest.AsCoordinator: "assignments",
		"assign lease/a/b to=w" + registrytest.AsCoordinator: "assignments", "assign s to=w": "coordinator", "assign s process=a" + registrytest.AsCoordinator: "memberId",
		"assign s to=w process=a/b" + registrytest.AsCoordinator: "process", "assign s to=w leading=g": "fence", "assign s to=w within=2h" + registrytest.AsCoordinator: "within",
		"open w process=a/b": "process", "transfer s process=a": "toMember", "cordon process=a": "memberId",
		"cordon w label=zone:a": "label", "cordon label=zone": "label", "cordon label=:a": "label",
		"declare s by=zone": "placement", "declare s by=zone zones=a,a": "placement.values", "declare s by=a/b spread=1": "placement.label",
		"declare s by=zone spread=1 stable=25h":                          "placement.stableFor",
		"declare s by=zone zones=" + strings.Repeat("z,", core.MaxZones): "placement.values",
	} {
		err := registrytest.CheckProposed(new(registrytest.Story).CommandFor(t, line))
		if err == nil || core.AsRefusal(err).Field != field {
			t.Errorf("%.60s: got %v, want an error about %s", line, err, field)
		}
	}
}

func TestNoMemberTakesAnotherMembersAssignment(t *testing.T) {
	s := coordinated(t, "")
	s.OK("assign s to=w process=c" + registrytest.AsCoordinator)
	wantUnmet(s, "s", registry.ObstacleAbsent)
	s.WantHandover("s", "")
}

func TestAnAssignmentOutlastsItsCoordinatorAndTheRebalancer(t *testing.T) {
	s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control",
		"open w stands=custom", "declare s1 s2 s3 s4", "open x stands=custom")
	moves := s.Reg.PlanRebalance()
	s.OK("assign s1 s2 s3 s4 to=w"+registrytest.AsCoordinator, "expire 1", "declare s1 prefer=x")
	s.WantMoves(0)
	s.Refused("transfer "+moves[0].Scope+" to=x reason=rebalance", core.CodeConflict, "assigned")
	s.OK("assign s1 s2 s3 s4") // an operator clears them
	s.WantMoves(1)
	if r := s.LastRecord(core.EventAssigned); r.Reason != core.ReasonUnassigned || r.MemberId != "w" || s.Reg.UnmetAssignments() != 0 {
		t.Error(r)
	}
}

func TestAScopeFailsOverAtOnceAndReturnsLaterEachTime(t *testing.T) {
	s := coordinated(t, "")
	s.OK("close 3", "assign s to=w process=a"+registrytest.AsCoordinator)
	for _, seconds := range []int{1, 2, 4, 8, 16, 32, 64, 128, 256, 256, 1} {
		if seconds == 1 {
			s.Wall += tables.ProvenAfter
		}
		token, _ := s.Reg.Token("s")
		s.OK(fmt.Sprint("expire ", token.Session))
		s.WantProcess("s", "x/c")
		wantUnmet(s, "s", registry.ObstacleAbsent)
		s.Wall += time.Hour // the process must be stable, however long ago it failed
		s.OK("open w process=a stands=custom")
		s.Wall += time.Duration(seconds)*time.Second - 1
		wantUnmet(s, "s", registry.ObstacleSettling)
		if status, _ := s.Reg.Assignment("s", int64(s.Wall)); follow(s) != 0 || !s.Reg.AnySettling(int64(s.Wall)) || status.RetryWall != int64(s.Wall+1) {
			t.Fatalf("before %d s are over: %+v", seconds, status)
		}
		s.Wall++
		wantUnmet(s, "s", registry.ObstacleQueued)
		follow(s)
		s.Resign("s")
		s.WantProcess("s", "w/a")
	}
}

func TestAnAssigneeThatResignsGetsTheScopeBackWhenItIsReady(t *testing.T) {
	s := coordinated(t, "")
	s.OK("assign s to=w process=a"+registrytest.AsCoordinator, "resign 2 s 2 rests=s")
	s.Wall += time.Minute
	wantUnmet(s, "s", registry.ObstacleBackingOff)
	s.OK("resign 2 ready=s")
	follow(s)
	s.Resign("s")
	s.WantProcess("s", "w/a")
}

func TestWhyAnAssignmentIsNotMet(t *testing.T) {
	for want, lines := range map[registry.Obstacle][]string{
		registry.ObstacleAbsent:         {"close 4"},
		registry.ObstacleNotCampaigning: {"withdraw 4 kind=custom"},
		registry.ObstacleCordoned:       {"cordon x process=c"},
		registry.ObstacleIneligible:     {"observe x health=dead"},
		registry.ObstacleBackingOff:     {"resign 4 rests=s"},
		registry.ObstacleUnresponsive:   {"note 4"},
		registry.ObstacleHandover:       {"transfer s to=w process=b"},
		registry.ObstacleRunningJob:     {"begin 2 s 2 key"},
	} {
		t.Run(string(want), func(t *testing.T) {
			s := coordinated(t, "")
			s.OK(append(lines, "assign s to=x process=c"+registrytest.AsCoordinator, "follow s")...)
			wantUnmet(s, "s", want)
			if s.Machine().Scopes["s"].Ask.GetReason() == core.AskAssign || follow(s) != 0 {
				t.Error("the leader is asked to hand over")
			}
		})
	}
}

func TestAnOperatorOverridesAnAssignmentUntilItChanges(t *testing.T) {
	s := coordinated(t, "")
	s.OK("assign s to=w process=a"+registrytest.AsCoordinator, "transfer s to=x")
	s.Resign("s")
	s.Wall += time.Hour
	s.OK("assign s to=w process=a" + registrytest.AsCoordinator)
	wantUnmet(s, "s", registry.ObstacleHeld)
	s.OK("assign s to=w process=b" + registrytest.AsCoordinator)
	wantUnmet(s, "s", registry.ObstacleMoving)
	s.OK("cancel-transfer s")
	wantUnmet(s, "s", registry.ObstacleHeld)
	s.Wall += apply.SettleTime
	follow(s)
	s.Resign("s")
	s.WantProcess("s", "w/b")
}

func TestAChangedAssignmentRedirectsItsHandover(t *testing.T) {
	s := coordinated(t, "")
	s.OK("assign s to=w process=b"+registrytest.AsCoordinator, "assign s to=x"+registrytest.AsCoordinator)
	s.Resign("s")
	s.WantProcess("s", "x/c")
	for _, change := range []string{"assign s to=x", "assign s", "assign s to=absent"} {
		s.OK("assign s to=w"+registrytest.AsCoordinator, change+registrytest.AsCoordinator)
		s.WantHandover("s", "")
	}
	// A final request stays, but its successor has no claim any more.
	s.OK("assign s to=w process=b within=0s"+registrytest.AsCoordinator, "assign s to=w process=a within=0s"+registrytest.AsCoordinator, "cordon w process=a",
		"assign s to=y"+registrytest.AsCoordinator, "open y stands=custom")
	s.Resign("s")
	s.WantProcess("s", "y")
}

func TestAnAssigneeThatCannotPrepareBlocksNoDrain(t *testing.T) {
	s := coordinated(t, "prepares=1")
	s.OK("assign s to=w process=b"+registrytest.AsCoordinator, "resign 3 rests=s ready=s")
	s.WantHandover("s", "")
	wantUnmet(s, "s", registry.ObstacleUnprepared)
	s.Wall += apply.RetryTime
	follow(s)
	s.OK("cordon w process=a drain=1", "resign 3 rests=s ready=s")
	s.Wall += apply.RetryTime
	if drains, _ := s.Reg.PlanDrainsAt(0, int64(s.Wall)); follow(s) != 0 || len(drains) != 1 {
		t.Fatalf("the drain plans %v", drains)
	}
}

func TestTheProcessesOfAnAssignedMemberShareItsScopes(t *testing.T) {
	for _, options := range []string{"", "prepares=1"} {
		s := coordinated(t, options)
		s.OK("cordon w", "declare s1 s2 s3 s4 s5", "uncordon w", "assign s1 s2 s3 s4 s5 to=w"+registrytest.AsCoordinator)
		count := map[uint64]int{}
		for _, sc := range s.Machine().Handovers {
			count[sc.Ask.ToSession]++
		}
		if count[2] != 2 || count[3] != 3 { // session 2 leads s too
			t.Errorf("%s: successors %v", options, count)
		}
	}
}

func TestHandoversThatDoNotFitFollowLater(t *testing.T) {
	s := coordinated(t, "")
	s.Machine().HandoverBytes += s.Machine().BulkHandoverBytes()
	s.OK("assign s to=x within=0s" + registrytest.AsCoordinator)
	wantUnmet(s, "s", registry.ObstacleQueued)
	if follow(s) != 0 {
		t.Fatal("a handover was planned without room")
	}
	s.Machine().HandoverBytes -= s.Machine().BulkHandoverBytes()
	follow(s)
	wantUnmet(s, "s", registry.ObstacleMoving)
}

func TestAssignmentsCountTowardsTheSizeOfAllScopes(t *testing.T) {
	s := coordinated(t, "")
	before := s.Machine().ScopeBytes
	s.OK("assign s to=w" + registrytest.AsCoordinator)
	s.Machine().ScopeBytes += apply.MemberScopeBytes
	s.Refused("assign s to=w process=a quota=ctl"+registrytest.AsCoordinator, core.CodeLimit, "clear assignments")
	s.OK("assign s quota=ctl" + registrytest.AsCoordinator)
	if s.Machine().ScopeBytes != before+apply.MemberScopeBytes {
		t.Errorf("%d bytes remain", s.Machine().ScopeBytes-before-apply.MemberScopeBytes)
	}
	long := strings.Repeat("x", core.MaxMemberID)
	largest := &logpb.Assigned{
		MemberId: long, Process: long, Coordinator: &logpb.Coordinator{Scope: long + long, MemberId: long, Fence: 1 << 62},
		WithinNs: proto.Int64(int64(core.MaxTTL)), SinceNs: -1, LostNs: -1, Losses: tables.MaxDoublings + 1,
	}
	if size := proto.Size(&logpb.Scope{Assigned: largest}); size > tables.AssignedBytes(largest) {
		t.Errorf("an assignment takes %d bytes, and counts as %d", size, tables.AssignedBytes(largest))
	}
}

func TestAnAssignmentEndsOnlyWithItsScope(t *testing.T) {
	s := coordinated(t, "")
	s.OK("stand 2 scope=job declare=1", "assign job s to=w process=a"+registrytest.AsCoordinator, "withdraw 2 scope=job")
	s.Reg.Relocate(registry.Relocation{JumpTo: 1000, WallNs: int64(s.Wall)})
	s.Refused("assign s to=x"+registrytest.AsCoordinator, core.CodeStale, "no leader")
	if job := s.Machine().Scopes["job"]; job.Assigned == nil || job.Assigned.Losses != 0 {
		t.Fatal(job)
	}
	s.OK("open a stands=custom", "open w process=a stands=custom", "end-formation 2", "retire job")
	s.WantProcess("s", "w/a")
	s.Resign("job")
	s.OK("declare job")
	if all := s.Reg.Assignments(registry.AssignmentQuery{}, 0); len(all) != 1 || all[0].Scope != "s" {
		t.Error(all)
	}
}

func TestAssignmentsAreListedInPages(t *testing.T) {
	s := coordinated(t, "")
	s.OK("declare a/1 a/2 a/3", "assign a/1 a/2 a/3 to=absent"+registrytest.AsCoordinator, "assign s to=w"+registrytest.AsCoordinator)
	for query, want := range map[registry.AssignmentQuery]string{
		{}: "a/1 a/2 a/3 s", {Unmet: true}: "a/1 a/2 a/3", {Pattern: "a/*", After: "a/1", Limit: 1}: "a/2", {Pattern: "s"}: "s",
	} {
		var got []string
		for _, a := range s.Reg.Assignments(query, 0) {
			got = append(got, a.Scope)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %v, want %s", query, got, want)
		}
	}
}

// One command moves 1,000 shards among 20 processes: it is applied, the successors prepare, and the leaders resign.
func BenchmarkReassign1000Shards(b *testing.B) {
	const shards, processes = 1000, 20
	g := registry.New(0)
	do := func(c *logpb.Command) {
		c.RequestId, c.Base = fmt.Sprint(g.Revision()), g.Revision()
		if r := registrytest.ApplyCommand(b, g, c).Results[0]; r.Code != "" {
			b.Fatal(r)
		}
	}
	do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c"}}})
	do(&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: rule.Protocol5}}})
	for i := range processes {
		do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: "w", Process: fmt.Sprint("p", i), TtlNs: 1e9, Prepares: true, Stands: []*logpb.Stand{{}},
		}}})
	}
	d := &logpb.DeclareScopes{}
	for i := range shards + 1 {
		d.Scopes = append(d.Scopes, coretest.Spec(fmt.Sprint("shard/n/", i)))
	}
	do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	for b.Loop() {
		tokens := g.Tokens()
		c := &logpb.Assign{Coordinator: &logpb.Coordinator{Scope: tokens[0].Scope, Fence: tokens[0].Fence}}
		ready, givenUp := make([][]string, processes), make([][]*logpb.Leadership, processes)
		for _, t := range tokens[1:] {
			next := t.Session % processes
			c.Assignments = append(c.Assignments, &logpb.Assignment{Scope: t.Scope, MemberId: "w", Process: fmt.Sprint("p", next)})
			ready[next] = append(ready[next], t.Scope)
			givenUp[t.Session-1] = append(givenUp[t.Session-1], &logpb.Leadership{Scope: t.Scope, Fence: t.Fence})
		}
		do(&logpb.Command{Kind: &logpb.Command_Assign{Assign: c}})
		for i := range processes {
			do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(i + 1), Ready: ready[i]}}})
		}
		for i := range processes {
			do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(i + 1), GivenUp: givenUp[i]}}})
		}
		if g.UnmetAssignments() != 0 {
			b.Fatal(g.UnmetAssignments(), "assignments are not met")
		}
	}
}

func TestAPlanMakesAWorkerPrepareForFewScopesAtATime(t *testing.T) {
	for version, want := range map[uint32]int{rule.Protocol5: 20, rule.Protocol6: core.MaxAssignedPrepares} {
		s, scopes := coordinated(t, "prepares=1"), ""
		s.Machine().State.RulesVersion = version
		for n := range 20 {
			scopes += fmt.Sprintf(" t%02d", n)
		}
		s.OK("declare"+scopes, "open y stands=custom prepares=1", "assign"+scopes+" to=y"+registrytest.AsCoordinator)
		preparing := s.Machine().Sessions[5].Preparing
		if len(preparing) != want || follow(s) > 0 {
			t.Fatalf("protocol %d: the worker prepares for %d scopes, want %d", version, len(preparing), want)
		}
		if version == rule.Protocol6 {
			wantUnmet(s, "t19", registry.ObstacleQueued)
			s.OK("resign 5 ready=t00")
			if follow(s); len(preparing) != want || preparing["t08"] == nil {
				t.Errorf("the worker then prepares for %v", core.SortedKeys(preparing))
			}
		}
	}
}

func TestScopesOfAnAbsentAssigneeAreRebalanced(t *testing.T) {
	for version, want := range map[uint32]int{rule.Protocol5: 0, rule.Protocol6: 2} {
		s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control", "open w stands=custom", "declare a b c d e f")
		s.Machine().State.RulesVersion = version
		s.OK("assign a b c d e f to=w"+registrytest.AsCoordinator, "close 2", "open x stands=custom", "open y stands=custom")
		if moved := s.Rebalance(); moved != want {
			t.Errorf("protocol %d: %d scopes moved, want %d", version, moved, want)
		}
	}
}

func TestALostAssigneeIsListedFirst(t *testing.T) {
	s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control", "open w stands=custom", "declare a z", "open x stands=custom",
		"cordon x", "assign a to=x"+registrytest.AsCoordinator, "assign z to=gone"+registrytest.AsCoordinator)
	if first, n := s.Reg.NotableAssignments(1, int64(s.Wall)); n != 2 || len(first) != 1 || first[0].Scope != "z" {
		t.Errorf("got %v of %d", first, n)
	}
}
