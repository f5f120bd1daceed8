package registry

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// by is the leadership of the coordinator in coordinated.
const by = " leading=global-control fence=1 as=ctl"

// coordinated returns a script in which ctl (session 1) leads global-control and w/a (session 2) leads the scope s.
// Sessions 3 and 4 are w/b and x/c.
func coordinated(t *testing.T, options string) *script {
	return newScript(t, "open ctl stands=global", "declare global-control", "open w process=a stands=custom "+options, "declare s",
		"open w process=b stands=custom "+options, "open x process=c stands=custom "+options)
}

func (s *script) wantProcess(scope, process string) {
	s.t.Helper()
	if token, _ := s.g.Token(scope); core.ProcessID(token.LeaderID, token.Process) != process {
		s.t.Fatalf("%s/%s leads %s, want %s", token.LeaderID, token.Process, scope, process)
	}
}

func (s *script) wantUnmet(scope string, want Obstacle) {
	s.t.Helper()
	if got, ok := s.g.Assignment(scope, int64(s.wall)); !ok || got.Unmet != want {
		s.t.Fatalf("the assignment of %s: %+v, want the obstacle %q", scope, got, want)
	}
}

func (s *script) wantAsk(scope, reason string) {
	s.t.Helper()
	if got := s.g.scopes[scope].Ask.GetReason(); got != reason {
		s.t.Fatalf("the leader of %s is asked for %q, want %q", scope, got, reason)
	}
}

// follow does what the registrar does for unmet assignments, and returns how many handovers it planned.
func (s *script) follow() int {
	s.t.Helper()
	moves, _ := s.g.PlanAssignmentsAt(0, int64(s.wall))
	for _, m := range moves {
		s.ok("follow " + m.Scope)
	}
	return len(moves)
}

func (s *script) last(kind core.EventKind) *core.Record {
	s.t.Helper()
	for _, r := range slices.Backward(s.g.History().Records()) {
		if core.EventKind(r.Kind) == kind {
			return r
		}
	}
	s.t.Fatalf("there is no record of kind %v", kind)
	return nil
}

func TestAnAssignmentIsAnOrderlyHandoverThatNamesTheCoordinator(t *testing.T) {
	s := coordinated(t, "prepares=1")
	if r := s.do("assign s to=w process=b" + by); r.Changed != 1 || r.Unmet != 1 {
		t.Fatal(r)
	}
	s.wantUnmet("s", ObstacleMoving)
	if v, _ := s.g.View(2, 0); v.Grants[0].Ask != nil {
		t.Fatal("the leader was asked before its successor had prepared")
	}
	s.ok("resign 3 ready=s")
	s.resign("s")
	s.wantProcess("s", "w/b")
	s.wantUnmet("s", "")
	for kind, process := range map[core.EventKind]string{
		core.EventAssigned: "b", core.EventDrainRequested: "a", core.EventSteppedDown: "a", core.EventElected: "b",
	} {
		want := core.Details{Process: process, Coordinator: "ctl", CoordinatorScope: "global-control", CoordinatorFence: 1}
		if kind == core.EventElected {
			want.Basis = core.BasisAssigned
		}
		if got := core.DetailsOf(s.last(kind)); got != want {
			t.Errorf("%v: %+v, want %+v", kind, got, want)
		}
	}
	head := s.g.History().Last()
	if r := s.do("assign s to=w process=b" + by); r.Code != "" || r.Changed+r.Unmet != 0 || s.g.History().Last() != head {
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
		"replaced":        {[]string{"open next stands=global", "expire 1"}, "assign s to=x" + by, core.CodeStale, 3},
		"elected again":   {[]string{"resign 1 global-control 1"}, "assign s to=x" + by, core.CodeStale, 3},
		"vacant":          {[]string{"expire 1"}, "assign s to=x" + by, core.CodeStale, 3},
		"stale clearing":  {[]string{"assign s to=w" + by, "expire 1"}, "assign s" + by, core.CodeStale, 3},
		"undeclared":      {nil, "assign s to=x leading=other fence=1", core.CodeStale, 3},
		"future fence":    {nil, "assign s to=x leading=global-control fence=9", core.CodeStale, 1},
		"another member":  {nil, "assign s to=x leading=global-control fence=1 as=x", core.CodeStale, 1},
		"one is unknown":  {nil, "assign s typo to=x" + by, core.CodeNotFound, 0},
		"one is retiring": {[]string{"declare r", "retire r"}, "assign s r to=x" + by, core.CodeRetiring, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := coordinated(t, "")
			s.ok(c.before...)
			scope, head := s.g.scopes["s"].Scope, s.g.History().Last()
			if r := s.do(c.line); r.Code != string(c.code) || r.Fence != c.required {
				t.Errorf("got %v, want %s with the fence %d", r, c.code, c.required)
			}
			if s.g.scopes["s"].Scope != scope || s.g.History().Last() != head {
				t.Error("the refused command changed the scope or left a record")
			}
		})
	}
}

func TestTheFenceIsCheckedWhereTheAssignmentIsInItsEntry(t *testing.T) {
	s := coordinated(t, "")
	out := s.entry(t, "assign s to=x"+by+"\nexpire 1\nassign s to=w"+by)
	if strings.Count(out, "assign: ok") != 1 || !strings.Contains(out, "assign: stale-token") || s.g.scopes["s"].Assigned.MemberId != "x" {
		t.Error(out)
	}
}

// The invalid commands include one with too many assignments.
func TestInvalidPlacementCommands(t *testing.T) {
	many := strings.Repeat("s ", core.MaxAssignments+1)
	for line, field := range map[string]string{
		"assign" + by: "assignments", "assign " + many + by: "assignments", "assign s s to=w" + by: "assignments",
		"assign lease/a/b to=w" + by: "assignments", "assign s to=w": "coordinator", "assign s process=a" + by: "memberId",
		"assign s to=w process=a/b" + by: "process", "assign s to=w leading=g": "fence", "assign s to=w within=2h" + by: "within",
		"open w process=a/b": "process", "transfer s process=a": "toMember", "cordon process=a": "memberId",
		"cordon w label=zone:a": "label", "cordon label=zone": "label", "cordon label=:a": "label",
		"declare s by=zone": "placement", "declare s by=zone zones=a,a": "placement.values", "declare s by=a/b spread=1": "placement.label",
		"declare s by=zone spread=1 stable=25h":                          "placement.stableFor",
		"declare s by=zone zones=" + strings.Repeat("z,", core.MaxZones): "placement.values",
	} {
		err := checkProposed(new(registryStory).commandFor(t, line))
		if err == nil || core.AsRefusal(err).Field != field {
			t.Errorf("%.60s: got %v, want an error about %s", line, err, field)
		}
	}
}

func (s *registryStory) commandFor(t *testing.T, line string) *logpb.Command {
	if s.g == nil {
		s.g = New(0)
	}
	return s.command(coretest.Parse(t, line))
}

func TestNoMemberTakesAnotherMembersAssignment(t *testing.T) {
	s := coordinated(t, "")
	s.ok("assign s to=w process=c" + by)
	s.wantUnmet("s", ObstacleAbsent)
	s.wantAsk("s", "")
}

func TestAnAssignmentOutlastsItsCoordinatorAndTheRebalancer(t *testing.T) {
	s := newScript(t, "open ctl stands=global", "declare global-control",
		"open w stands=custom", "declare s1 s2 s3 s4", "open x stands=custom")
	moves := s.g.PlanRebalance()
	s.ok("assign s1 s2 s3 s4 to=w"+by, "expire 1", "declare s1 prefer=x")
	s.wantMoves(0)
	s.refused("transfer "+moves[0].Scope+" to=x reason=rebalance", core.CodeConflict, "assigned")
	s.ok("assign s1 s2 s3 s4") // an operator clears them
	s.wantMoves(1)
	if r := s.last(core.EventAssigned); r.Reason != core.ReasonUnassigned || r.MemberId != "w" || s.g.UnmetAssignments() != 0 {
		t.Error(r)
	}
}

func TestAScopeFailsOverAtOnceAndReturnsLaterEachTime(t *testing.T) {
	s := coordinated(t, "")
	s.ok("close 3", "assign s to=w process=a"+by)
	for _, seconds := range []int{1, 2, 4, 8, 16, 32, 64, 128, 256, 256, 1} {
		if seconds == 1 {
			s.wall += provenAfter
		}
		token, _ := s.g.Token("s")
		s.ok(fmt.Sprint("expire ", token.Session))
		s.wantProcess("s", "x/c")
		s.wantUnmet("s", ObstacleAbsent)
		s.wall += time.Hour // the process must be stable, however long ago it failed
		s.ok("open w process=a stands=custom")
		s.wall += time.Duration(seconds)*time.Second - 1
		s.wantUnmet("s", ObstacleSettling)
		if status, _ := s.g.Assignment("s", int64(s.wall)); s.follow() != 0 || !s.g.AnySettling(int64(s.wall)) || status.RetryWall != int64(s.wall+1) {
			t.Fatalf("before %d s are over: %+v", seconds, status)
		}
		s.wall++
		s.wantUnmet("s", ObstacleQueued)
		s.follow()
		s.resign("s")
		s.wantProcess("s", "w/a")
	}
}

func TestAnAssigneeThatResignsGetsTheScopeBackWhenItIsReady(t *testing.T) {
	s := coordinated(t, "")
	s.ok("assign s to=w process=a"+by, "resign 2 s 2 rests=s")
	s.wall += time.Minute
	s.wantUnmet("s", ObstacleBackingOff)
	s.ok("resign 2 ready=s")
	s.follow()
	s.resign("s")
	s.wantProcess("s", "w/a")
}

func TestWhyAnAssignmentIsNotMet(t *testing.T) {
	for want, lines := range map[Obstacle][]string{
		ObstacleAbsent:         {"close 4"},
		ObstacleNotCampaigning: {"withdraw 4 kind=custom"},
		ObstacleCordoned:       {"cordon x process=c"},
		ObstacleIneligible:     {"observe x health=dead"},
		ObstacleBackingOff:     {"resign 4 rests=s"},
		ObstacleUnresponsive:   {"note 4"},
		ObstacleHandover:       {"transfer s to=w process=b"},
		ObstacleRunningJob:     {"begin 2 s 2 key"},
	} {
		t.Run(string(want), func(t *testing.T) {
			s := coordinated(t, "")
			s.ok(append(lines, "assign s to=x process=c"+by, "follow s")...)
			s.wantUnmet("s", want)
			if s.g.scopes["s"].Ask.GetReason() == core.AskAssign || s.follow() != 0 {
				t.Error("the leader is asked to hand over")
			}
		})
	}
}

func TestAnOperatorOverridesAnAssignmentUntilItChanges(t *testing.T) {
	s := coordinated(t, "")
	s.ok("assign s to=w process=a"+by, "transfer s to=x")
	s.resign("s")
	s.wall += time.Hour
	s.ok("assign s to=w process=a" + by)
	s.wantUnmet("s", ObstacleHeld)
	s.ok("assign s to=w process=b" + by)
	s.wantUnmet("s", ObstacleMoving)
	s.ok("cancel-transfer s")
	s.wantUnmet("s", ObstacleHeld)
	s.wall += settleTime
	s.follow()
	s.resign("s")
	s.wantProcess("s", "w/b")
}

func TestAChangedAssignmentRedirectsItsHandover(t *testing.T) {
	s := coordinated(t, "")
	s.ok("assign s to=w process=b"+by, "assign s to=x"+by)
	s.resign("s")
	s.wantProcess("s", "x/c")
	for _, change := range []string{"assign s to=x", "assign s", "assign s to=absent"} {
		s.ok("assign s to=w"+by, change+by)
		s.wantAsk("s", "")
	}
	// A final request stays, but its successor has no claim any more.
	s.ok("assign s to=w process=b within=0s"+by, "assign s to=w process=a within=0s"+by, "cordon w process=a",
		"assign s to=y"+by, "open y stands=custom")
	s.resign("s")
	s.wantProcess("s", "y")
}

func TestAnAssigneeThatCannotPrepareBlocksNoDrain(t *testing.T) {
	s := coordinated(t, "prepares=1")
	s.ok("assign s to=w process=b"+by, "resign 3 rests=s ready=s")
	s.wantAsk("s", "")
	s.wantUnmet("s", ObstacleUnprepared)
	s.wall += retryTime
	s.follow()
	s.ok("cordon w process=a drain=1", "resign 3 rests=s ready=s")
	s.wall += retryTime
	if drains, _ := s.g.PlanDrainsAt(0, int64(s.wall)); s.follow() != 0 || len(drains) != 1 {
		t.Fatalf("the drain plans %v", drains)
	}
}

func TestTheProcessesOfAnAssignedMemberShareItsScopes(t *testing.T) {
	for _, options := range []string{"", "prepares=1"} {
		s := coordinated(t, options)
		s.ok("cordon w", "declare s1 s2 s3 s4 s5", "uncordon w", "assign s1 s2 s3 s4 s5 to=w"+by)
		count := map[uint64]int{}
		for _, sc := range s.g.asked {
			count[sc.Ask.ToSession]++
		}
		if count[2] != 2 || count[3] != 3 { // session 2 leads s too
			t.Errorf("%s: successors %v", options, count)
		}
	}
}

func TestHandoversThatDoNotFitFollowLater(t *testing.T) {
	s := coordinated(t, "")
	s.g.askBytes += s.g.bulkAskBytes()
	s.ok("assign s to=x within=0s" + by)
	s.wantUnmet("s", ObstacleQueued)
	if s.follow() != 0 {
		t.Fatal("a handover was planned without room")
	}
	s.g.askBytes -= s.g.bulkAskBytes()
	s.follow()
	s.wantUnmet("s", ObstacleMoving)
}

func TestAssignmentsCountTowardsTheSizeOfAllScopes(t *testing.T) {
	s := coordinated(t, "")
	before := s.g.scopeBytes
	s.ok("assign s to=w" + by)
	s.g.scopeBytes += memberScopeBytes
	s.refused("assign s to=w process=a quota=ctl"+by, core.CodeLimit, "clear assignments")
	s.ok("assign s quota=ctl" + by)
	if s.g.scopeBytes != before+memberScopeBytes {
		t.Errorf("%d bytes remain", s.g.scopeBytes-before-memberScopeBytes)
	}
	long := strings.Repeat("x", core.MaxMemberID)
	largest := &logpb.Assigned{
		MemberId: long, Process: long, Coordinator: &logpb.Coordinator{Scope: long + long, MemberId: long, Fence: 1 << 62},
		WithinNs: proto.Int64(int64(core.MaxTTL)), SinceNs: -1, LostNs: -1, Losses: maxDoublings + 1,
	}
	if size := proto.Size(&logpb.Scope{Assigned: largest}); size > assignedBytes(largest) {
		t.Errorf("an assignment takes %d bytes, and counts as %d", size, assignedBytes(largest))
	}
}

func TestAnAssignmentEndsOnlyWithItsScope(t *testing.T) {
	s := coordinated(t, "")
	s.ok("stand 2 scope=job declare=1", "assign job s to=w process=a"+by, "withdraw 2 scope=job")
	s.g.Relocate(Relocation{JumpTo: 1000, WallNs: int64(s.wall)})
	s.refused("assign s to=x"+by, core.CodeStale, "no leader")
	if job := s.g.scopes["job"]; job.Assigned == nil || job.Assigned.Losses != 0 {
		t.Fatal(job)
	}
	s.ok("open a stands=custom", "open w process=a stands=custom", "end-formation 2", "retire job")
	s.wantProcess("s", "w/a")
	s.resign("job")
	s.ok("declare job")
	if all := s.g.Assignments(AssignmentQuery{}, 0); len(all) != 1 || all[0].Scope != "s" {
		t.Error(all)
	}
}

func TestAssignmentsAreListedInPages(t *testing.T) {
	s := coordinated(t, "")
	s.ok("declare a/1 a/2 a/3", "assign a/1 a/2 a/3 to=absent"+by, "assign s to=w"+by)
	for query, want := range map[AssignmentQuery]string{
		{}: "a/1 a/2 a/3 s", {Unmet: true}: "a/1 a/2 a/3", {Pattern: "a/*", After: "a/1", Limit: 1}: "a/2", {Pattern: "s"}: "s",
	} {
		var got []string
		for _, a := range s.g.Assignments(query, 0) {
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
	g := New(0)
	do := func(c *logpb.Command) {
		c.RequestId, c.Base = fmt.Sprint(g.Revision()), g.Revision()
		if r := apply(b, g, c).Results[0]; r.Code != "" {
			b.Fatal(r)
		}
	}
	do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c"}}})
	do(&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: version5}}})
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
	for version, want := range map[uint32]int{version5: 20, version6: core.MaxAssignedPrepares} {
		s, scopes := coordinated(t, "prepares=1"), ""
		s.g.state.RulesVersion = version
		for n := range 20 {
			scopes += fmt.Sprintf(" t%02d", n)
		}
		s.ok("declare"+scopes, "open y stands=custom prepares=1", "assign"+scopes+" to=y"+by)
		preparing := s.g.sessions[5].preparing
		if len(preparing) != want || s.follow() > 0 {
			t.Fatalf("protocol %d: the worker prepares for %d scopes, want %d", version, len(preparing), want)
		}
		if version == version6 {
			s.wantUnmet("t19", ObstacleQueued)
			s.ok("resign 5 ready=t00")
			if s.follow(); len(preparing) != want || preparing["t08"] == nil {
				t.Errorf("the worker then prepares for %v", core.SortedKeys(preparing))
			}
		}
	}
}

func TestScopesOfAnAbsentAssigneeAreRebalanced(t *testing.T) {
	for version, want := range map[uint32]int{version5: 0, version6: 2} {
		s := newScript(t, "open ctl stands=global", "declare global-control", "open w stands=custom", "declare a b c d e f")
		s.g.state.RulesVersion = version
		s.ok("assign a b c d e f to=w"+by, "close 2", "open x stands=custom", "open y stands=custom")
		if moved := s.rebalance(); moved != want {
			t.Errorf("protocol %d: %d scopes moved, want %d", version, moved, want)
		}
	}
}

func TestALostAssigneeIsListedFirst(t *testing.T) {
	s := newScript(t, "open ctl stands=global", "declare global-control", "open w stands=custom", "declare a z", "open x stands=custom",
		"cordon x", "assign a to=x"+by, "assign z to=gone"+by)
	if first, n := s.g.NotableAssignments(1, int64(s.wall)); n != 2 || len(first) != 1 || first[0].Scope != "z" {
		t.Errorf("got %v of %d", first, n)
	}
}
