package election_test

import (
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// In each case w wins the scope s against a, although a's id comes first and a may win on less important criteria.
func TestAnElectionRecordsTheCriterionThatDecided(t *testing.T) {
	const a, w = "open a stands=custom", "open w stands=custom"
	for want, lines := range map[core.Basis][]string{
		core.BasisNotResigned: {a, "declare s prefer=a", w, "note 3", "resign 2 s 2"},
		core.BasisResponsive:  {"declare s", "assign s to=a" + registrytest.AsCoordinator, "cordon label=k:v", a + " labels=k:v", w + " labels=k:v", "note 2", "uncordon label=k:v"},
		core.BasisAssigned:    {"declare s prefer=a", "assign s to=w" + registrytest.AsCoordinator, "cordon label=k:v", a + " labels=k:v", w + " labels=k:v", "uncordon label=k:v"},
		core.BasisPreferred:   {a + " labels=zone:a", "later", w, "declare s prefer=w by=zone zones=a"},
		core.BasisStable:      {w, "later", a + " labels=zone:a", "declare s by=zone zones=a"},
		core.BasisZone:        {a + " priority=9 labels=zone:a", w + " labels=zone:w", "declare s by=zone zones=w,a stable=0s"},
		core.BasisPriority:    {w + " priority=1 labels=zone:w", a + " labels=zone:a", "declare r s by=zone spread=1 stable=0s"},
		core.BasisSpread:      {a + " weight=9 labels=zone:a", w + " labels=zone:w", "declare r s by=zone spread=1 stable=0s"},
		core.BasisLoad:        {a, w, "declare r s"},
	} {
		t.Run(string(want), func(t *testing.T) {
			s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control")
			for _, line := range lines {
				if line == "later" {
					s.Wall += time.Hour
				} else {
					s.OK(line)
				}
			}
			s.WantLeader("s", "w")
			if d := core.DetailsOf(s.LastRecord(core.EventElected)); d.Basis != want || d.RunnerUp != "a" {
				t.Errorf("recorded %+v", d)
			}
			e, _ := s.Reg.Explain("s", int64(s.Wall))
			if len(e.Candidates) != 2 || !e.Candidates[0].Leader || e.Candidates[1].Basis != want || e.Candidates[1].Ahead {
				t.Errorf("explained %+v", e)
			}
		})
	}
}

func TestTheOtherBasesOfElections(t *testing.T) {
	const a, b = "open a stands=custom", "open b stands=custom"
	for want, lines := range map[core.Basis][]string{
		core.BasisOnlyCandidate: {a, b, "cordon a", "declare s"},
		core.BasisMemberID:      {a, b, "declare s"},
		core.BasisNewerSession:  {a, a, "declare s"},
		core.BasisSuccessor:     {a, b, "declare s", "transfer s to=b", "resign 1 s 1"},
		core.BasisCancelled:     {a, b, "declare s", "transfer s", "cancel-transfer s", "resign 1 s 1"},
		core.BasisResponsive:    {a, b, "declare s fast=1", "note 1"},
	} {
		if got := core.DetailsOf(registrytest.NewScript(t, lines...).LastRecord(core.EventElected)).Basis; got != want {
			t.Errorf("%v: got %s, want %s", lines, got, want)
		}
	}
}

func TestExplainListsEveryCandidate(t *testing.T) {
	s := registrytest.NewScript(t, "open leader stands=custom", "declare s", "open cordoned stands=custom priority=-3", "cordon cordoned",
		"open worse stands=custom priority=-1", "open better process=p stands=custom priority=1",
		"open other stands=shard", "transfer s to=leader")
	want := []registry.Candidate{
		{Session: 1, MemberID: "leader", Process: "session-1", Leads: 1, Leader: true},
		{Session: 4, MemberID: "better", Process: "p", Priority: 1, Basis: core.BasisPriority, Ahead: true},
		{Session: 3, MemberID: "worse", Process: "session-3", Priority: -1, Basis: core.BasisPriority},
		{Session: 2, MemberID: "cordoned", Process: "session-2", Priority: -3, Obstacle: registry.ObstacleCordoned, CordonedBy: "cordoned"},
	}
	if e, _ := s.Reg.Explain("s", int64(s.Wall)); !slices.Equal(e.Candidates, want) || e.Stays != registry.ObstacleHeld {
		t.Errorf("got %+v\nwant %+v", e, want)
	}
	s.OK("withdraw 1 kind=custom")
	if e, _ := s.Reg.Explain("s", int64(s.Wall)); e.Candidates[0].Obstacle != registry.ObstacleNotCampaigning || e.Candidates[1].Basis != "" {
		t.Errorf("after the leader has withdrawn: %+v", e)
	}
	if _, ok := s.Reg.Explain("undeclared", 0); ok {
		t.Error("an undeclared scope was explained")
	}
}
