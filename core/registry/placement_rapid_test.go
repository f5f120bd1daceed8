package registry

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

var placementLines = []string{
	"open $M process=$P labels=zone:$Z stands=custom", "open $M process=$P labels=zone:$Z stands=custom prepares=1",
	"open $M stands=custom priority=1",
	"expire $N", "close $N", "note $N", "cancel $N", "withdraw $N kind=custom", "resign $N rests=$S", "resign $N ready=$S",
	"declare $S $R", "declare $S prefer=$M fast=1", "declare s1 s2 s3 s4 s5 $R", "retire $S",
	"assign $S to=$M $C", "assign $S to=$M process=$P $C", "assign s1 s2 s3 to=$M process=$P $C",
	"assign $S $C", "assign $S to=$M within=0s $C",
	"assign $S to=$M leading=s1 fence=$F", "follow s1 s2 s3 s4 s5",
	"transfer $S", "transfer $S to=$M process=$P", "cancel-transfer $S", "resign $L $S $F", "resign $L $S $F",
	"begin $L $S $F key", "insist $S $F",
	"cordon $M drain=1", "cordon $M process=$P drain=1", "cordon label=zone:$Z drain=1 within=5s", "cordon label=zone:$Z",
	"uncordon $M", "uncordon $M process=$P", "uncordon label=zone:$Z", "uncordon label=zone:$Z",
	"cordon-scopes $S", "cordon-scopes $S within=0s", "uncordon-scopes s1 s2 s3 s4 s5",
}

// placementMachine applies random commands of protocols 5 and 6 to a registry, and to a copy that is restored now and then.
type placementMachine struct {
	registryStory
	t        *testing.T // for the parser of lines, which fails only if a line above is wrong
	r        *rapid.T
	restored *Registry
	wall     time.Duration
}

func TestPlacementUnderRandomCommands(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := &placementMachine{registryStory: registryStory{g: New(0), term: 1}, t: t, r: r, restored: New(0), wall: time.Hour}
		for _, line := range []string{"bootstrap", "activate version=6", "open ctl stands=global", "declare global-control"} {
			m.do(line)
		}
		for _, line := range []string{placementLines[0], placementLines[0], placementLines[1], "declare s1 s2 s3 s4 s5 $R"} {
			m.do(m.fill(line))
		}
		for range rapid.IntRange(1, 40).Draw(r, "commands") {
			m.wall += rapid.SampledFrom([]time.Duration{0, time.Second, time.Minute}).Draw(r, "pause")
			m.do(m.fill(m.pick(placementLines...)))
			m.checkRanking()
			if rapid.IntRange(0, 15).Draw(r, "restore") == 0 {
				m.restored = restoreCopy(t, m.restored)
			}
		}
		if diff := cmp.Diff(derivedByPlacement(m.g), derivedByPlacement(restoreCopy(t, m.g))); diff != "" || m.g.Hash() != m.restored.Hash() {
			r.Fatalf("a restored registry differs: %s", diff)
		}
		m.settle()
		m.checkSettled()
	})
}

func derivedByPlacement(g *Registry) []string {
	barred := core.SortedKeysWhere(g.sessions, func(s *session) bool { return s.barred })
	return []string{fmt.Sprint(core.SortedKeys(g.unmet)), fmt.Sprint(g.spread), fmt.Sprint(g.placements, g.scopeBytes, g.heldBytes, g.askBytes, barred)}
}

func (m *placementMachine) pick(among ...string) string {
	return rapid.SampledFrom(among).Draw(m.r, "choice")
}

func (m *placementMachine) fill(line string) string {
	scope := m.pick("s1", "s2", "s3", "s4", "s5")
	token, _ := m.g.Token(scope)
	return strings.NewReplacer(
		"$M", m.pick("a", "b"), "$P", m.pick("p", "q"), "$Z", m.pick("x", "y", "z"), "$S", scope, "$C", by,
		"$N", fmt.Sprint(rapid.Uint64Range(2, m.g.state.NextSession).Draw(m.r, "session")),
		"$L", fmt.Sprint(max(token.Session, 2)), "$F", fmt.Sprint(max(token.Fence, 2)),
		"$R", m.pick("by=zone spread=1", "by=zone zones=x,y", "by=zone zones=y,z spread=1 stable=0s", "by=-"),
	).Replace(line)
}

func (m *placementMachine) do(line string) {
	m.r.Log(line)
	c := m.commandFor(m.t, line)
	if err := checkProposed(c); err != nil {
		m.r.Fatal(err)
	}
	m.apply(c)
}

// apply checks that an assignment changes only by a command that holds the coordinator's current fence.
func (m *placementMachine) apply(c *logpb.Command) {
	token, led := m.g.Token(c.GetAssign().GetCoordinator().GetScope())
	current := led && token.Fence == c.GetAssign().GetCoordinator().GetFence()
	payload := coretest.MustMarshal(m.t, &logpb.Entry{WallNs: int64(m.wall), Commands: []*logpb.Command{c}})
	for _, g := range []*Registry{m.g, m.restored} {
		out, err := g.Apply(g.Revision()+1, 1, payload)
		if err != nil {
			m.r.Fatal(err)
		}
		if stale := out.Results[0].Code == string(core.CodeStale); c.GetAssign() != nil && (stale == current || stale && len(out.Records) > 0) {
			m.r.Fatalf("%v under the token %+v: %v", c, token, out)
		}
		for _, id := range g.CordonedScopes() {
			if sc := g.scopes[id]; sc != nil && sc.leader != nil && !sc.retiring() && sc.Ask.GetReason() != core.AskCordon {
				m.r.Fatalf("after %v, the cordoned scope %s has a leader that is asked for %v", c, id, sc.Ask)
			}
		}
	}
}

// checkRanking checks that the ballot, which uses heaps, agrees with Explain, which sorts all candidates. It also checks that no
// assignment or placement keeps a scope vacant.
func (m *placementMachine) checkRanking() {
	ballot := forecast{g: m.g, wallNs: int64(m.wall)}.ballot()
	for id, sc := range m.g.scopes {
		e, _ := m.g.Explain(id, int64(m.wall))
		var want, got core.SessionID
		if at := slices.IndexFunc(e.Candidates, func(c Candidate) bool { return !c.Leader && c.Obstacle == "" }); at >= 0 {
			want = e.Candidates[at].Session
		}
		if best := ballot.best(sc, func(s *session) bool { return s == sc.leader }).session; best != nil {
			got = best.id()
		}
		if got != want || sc.leader == nil && want != 0 {
			m.r.Fatalf("the ballot for %s finds session %d, and the explanation is %+v", id, got, e)
		}
	}
}

// settle lets time pass while the registrar does its duties and all members cooperate, until nothing moves.
func (m *placementMachine) settle() {
	for range 30 {
		m.wall += settleTime
		assigned, _ := m.g.PlanAssignmentsAt(0, int64(m.wall))
		for _, move := range assigned {
			m.do("follow " + move.Scope)
			if m.g.scopes[move.Scope].Ask == nil {
				m.r.Fatalf("%v was planned, but did not start", move)
			}
		}
		drains, _ := m.g.PlanDrainsAt(0, int64(m.wall))
		moves, _ := m.g.PlanMovesAt(0, int64(m.wall))
		for _, move := range append(drains, moves...) {
			c := m.commandFor(m.t, "read")
			c.Kind = &logpb.Command_Transfer{Transfer: move}
			m.apply(c)
		}
		if len(m.g.asked) == 0 {
			return
		}
		for _, id := range core.SortedKeys(m.g.asked) {
			if preparing := m.g.scopes[id].Ask.GetPreparing(); preparing != 0 {
				m.do(fmt.Sprintf("resign %d ready=%s", preparing, id))
			}
			if sc := m.g.scopes[id]; sc.Ask != nil && sc.Ask.Preparing == 0 {
				m.do(fmt.Sprintf("resign %d %s %d", sc.Leader, id, sc.Fence))
			}
		}
	}
	m.r.Fatalf("scopes keep moving:\n%s", storyState(m.g))
}

// checkSettled checks that only lasting obstacles remain, and that no scope could be in a better zone.
func (m *placementMachine) checkSettled() {
	lasting := []Obstacle{
		"", ObstacleAbsent, ObstacleNotCampaigning, ObstacleCordoned, ObstacleBackingOff,
		ObstacleUnresponsive, ObstacleRunningJob, ObstacleHeld, ObstacleScopeCordoned,
	}
	for _, a := range m.g.Assignments(AssignmentQuery{}, int64(m.wall)) {
		if !slices.Contains(lasting, a.Unmet) {
			m.r.Fatalf("%+v in\n%s", a, storyState(m.g))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.g.scopes)) {
		sc := m.g.scopes[id]
		e, _ := m.g.Explain(id, int64(m.wall))
		if sc.leader == nil || e.Stays != "" || e.Candidates[0].Obstacle != "" {
			continue
		}
		for _, c := range e.Candidates {
			if c.Ahead && (c.Basis == core.BasisZone || c.Basis == core.BasisSpread) && m.g.mayTake(c.Session, sc) {
				m.r.Fatalf("%s stays away from %+v in\n%s", id, c, storyState(m.g))
			}
		}
	}
}

func (g *Registry) mayTake(id core.SessionID, sc *scope) bool {
	c, _ := g.candidateFor(g.sessions[id], sc)
	return c.mayFollow() && !c.session.failing()
}
