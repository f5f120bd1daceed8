package election_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// zoned returns a script with one stable process of the member w in each of the zones, which are sessions 1, 2 and so on.
func zoned(t *testing.T, zones ...string) *registrytest.Script {
	s := registrytest.NewScript(t)
	for _, zone := range zones {
		join(s, zone)
	}
	s.Wall += time.Hour
	return s
}

func join(s *registrytest.Script, zone string) {
	s.T.Helper()
	s.OK(fmt.Sprintf("open w process=%s%d labels=zone:%s stands=custom,shard", zone, s.Reg.NextSession(), zone))
}

// wantZones checks how many of the scopes that a pattern matches each zone leads.
func wantZones(s *registrytest.Script, pattern string, want map[string]int) {
	s.T.Helper()
	got := map[string]int{}
	for id, sc := range s.Machine().Scopes {
		if core.MatchScope(pattern, id) && sc.LeaderSession != nil {
			got[sc.LeaderSession.Labels["zone"]]++
		}
	}
	if !maps.Equal(got, want) {
		s.T.Fatalf("the zones lead %v of %s, want %v", got, pattern, want)
	}
}

func shardIDs(namespace string, n int) string {
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprintf("shard/%s/%d", namespace, i))
	}
	return strings.Join(ids, " ")
}

func TestFailoverFollowsTheOrderOfZones(t *testing.T) {
	s := zoned(t, "a", "b", "c", "d")
	s.OK("declare s by=zone zones=c,a,b")
	for _, next := range []string{"w/c3", "w/a1", "w/b2", "w/d4"} {
		s.WantProcess("s", next)
		s.OK("expire " + next[3:])
	}
}

func TestAHandoverGoesStraightToThePreferredZone(t *testing.T) {
	s := zoned(t, "a", "a", "b", "c")
	s.OK("declare "+shardIDs("n", 6)+" by=zone zones=a,b", "cordon w process=a1 drain=1")
	for id := range maps.Clone(s.Machine().Handovers) {
		s.Resign(id)
	}
	wantZones(s, "shard/*", map[string]int{"a": 6})
	s.WantMoves(0)
}

func TestLeadersReturnOnlyToAZoneThatIsStable(t *testing.T) {
	s := zoned(t, "a", "b", "b")
	s.OK("declare "+shardIDs("n", 4)+" by=zone zones=a,b stable=1m", "expire 1")
	join(s, "a")
	for range 5 { // the zone flaps
		s.Wall += time.Minute - 1
		s.WantMoves(0)
		s.OK("note 4", "cancel 4")
	}
	s.OK("expire 2") // even an election avoids it
	wantZones(s, "shard/*", map[string]int{"b": 4})
	if !s.Reg.AnySettling(int64(s.Wall)) {
		t.Error("the registrar would not look again")
	}
	s.Wall += time.Minute
	if moved := s.Rebalance(); moved != 4 || s.Reg.AnySettling(int64(s.Wall)) {
		t.Errorf("%d moves; still settling: %t", moved, s.Reg.AnySettling(int64(s.Wall)))
	}
	wantZones(s, "shard/*", map[string]int{"a": 4})
}

func TestAZoneThatFlapsDuringAMoveDoesNotGetTheScope(t *testing.T) {
	for name, flap := range map[string][]string{
		"silent":    {"resign 2 ready=s", "note 2"},
		"back":      {"resign 2 ready=s", "note 2", "cancel 2"},
		"restarted": {"resign 2 ready=s", "expire 2", "open x labels=zone:a stands=custom"},
		"preparing": {"note 2", "cancel 2", "resign 2 ready=s"},
	} {
		t.Run(name, func(t *testing.T) {
			s := zoned(t, "b")
			s.OK("declare s by=zone zones=a", "open x labels=zone:a stands=custom prepares=1")
			s.Wall += time.Minute
			s.OK("transfer s to=x reason=rebalance")
			s.OK(flap...)
			if name == "preparing" {
				s.WantHandover("s", "")
			} else {
				s.Resign("s")
			}
			s.WantProcess("s", "w/b1")
		})
	}
}

func TestAClockThatWasSetBackDoesNotKeepAZoneUnstable(t *testing.T) {
	s := zoned(t, "b")
	s.OK("declare s by=zone zones=a")
	join(s, "a")
	s.Wall -= 48 * time.Hour
	s.WantMoves(1)
}

func TestANewProcessInTheLeadersZoneNeedNotWait(t *testing.T) {
	s := zoned(t, "a")
	s.OK("declare " + shardIDs("n", 9) + " by=zone zones=a")
	join(s, "a")
	s.WantMoves(4)
}

func TestEachFamilySpreadsEvenlyOverZonesOfAnySize(t *testing.T) {
	s := zoned(t, "a", "a", "a", "b", "c")
	s.OK("open unlabelled stands=shard priority=5", "declare "+shardIDs("n", 18)+" by=zone spread=1")
	s.OK("declare " + shardIDs("m", 4) + " by=zone spread=1 zones=a,b")
	wantZones(s, "shard/n/*", map[string]int{"a": 6, "b": 6, "c": 6})
	wantZones(s, "shard/m/*", map[string]int{"a": 2, "b": 2})
	s.WantMoves(0)
	s.OK("expire 5")
	wantZones(s, "shard/n/*", map[string]int{"a": 9, "b": 9})
	join(s, "c")
	s.WantMoves(0)
	s.Wall += core.DefaultStableFor
	if moved := s.Rebalance(); moved != 6 {
		t.Errorf("%d moves, want 6", moved)
	}
	wantZones(s, "shard/n/*", map[string]int{"a": 6, "b": 6, "c": 6})
}

func TestAnEntryElectsFewerLeadersAmongManyZones(t *testing.T) {
	s := registrytest.NewScript(t)
	for i := range 4 * election.ZoneWorkPerElection {
		join(s, fmt.Sprint("z", i))
	}
	s.OK("declare " + shardIDs("n", 1000) + " by=zone spread=1")
	left, _ := s.Reg.PlanElections(0)
	if s.Machine().LedScopes > core.MaxElections/8 || s.Machine().LedScopes+len(left) != 1000 {
		t.Errorf("one entry elected %d leaders, and the registrar finds %d vacancies", s.Machine().LedScopes, len(left))
	}
}

func TestADrainSpreadsTheSuccessorsThatPrepare(t *testing.T) {
	s := zoned(t, "a")
	s.OK("declare " + shardIDs("n", 8) + " by=zone spread=1 stable=0s")
	for _, zone := range []string{"b", "b", "b", "c"} {
		s.OK("open x stands=shard prepares=1 labels=zone:" + zone)
	}
	s.OK("cordon label=zone:a drain=1")
	if n := len(s.Machine().Sessions[5].Preparing); n != 4 {
		t.Errorf("zone c prepares for %d of 8 shards", n)
	}
}

func TestADeclarationWithoutAPlacementKeepsIt(t *testing.T) {
	s := zoned(t, "a", "b")
	s.OK("declare s by=zone spread=1", "declare s fast=1")
	if !s.Machine().Scopes["s"].Spreads() || len(s.Machine().Spread) != 1 {
		t.Fatal("the placement was lost")
	}
	s.OK("declare s by=-")
	if s.Machine().Scopes["s"].Spec.Placement != nil || len(s.Machine().Spread)+s.Machine().Placements != 0 {
		t.Fatal("the placement was not removed")
	}
}

func TestAZoneDrainCoversLaterProcessesAndCanBeUndone(t *testing.T) {
	s := zoned(t, "a", "b")
	s.OK("declare s1 s2 by=zone zones=a,b stable=0s", "cordon label=zone:a drain=1 within=5s actor=ops why=power")
	s.WantDue(5*time.Second, 2)
	join(s, "a")
	s.Resign("s1")
	s.WantProcess("s1", "w/b2")
	late, _ := s.Reg.Session(3)
	if actor, why, _ := s.Reg.DrainRequester(3); late.Health() != registry.HealthDraining || late.CordonedBy != "zone=a" || actor != "ops" || why != "power" {
		t.Errorf("%+v, drained by %q because of %q", late, actor, why)
	}
	if got, want := s.Reg.Group(&logpb.Cordon{Label: "zone=a"}), (registry.MemberStatus{Cordoned: true, Draining: true, Sessions: 2, Leads: 1, HandingOver: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	s.Refused("cancel-transfer s2", core.CodeConflict, "zone=a")
	s.OK("cordon w drain=1", "uncordon w")
	s.WantHandover("s2", core.AskDrain)
	s.OK("uncordon label=zone:a")
	s.WantHandover("s2", "")
	s.Rebalance()
	wantZones(s, "*", map[string]int{"a": 2})
	if d := core.DetailsOf(s.LastRecord(core.EventMemberUncordoned)); d.Label != "zone=a" || s.Reg.AnyDraining() {
		t.Error(d, s.Reg.GroupCordons())
	}
}

func TestOneTeamsSpreadMovesNoScopeOfAnother(t *testing.T) {
	s := registrytest.AtProtocol5(t)
	start := func(team string, scopes int, zones ...string) {
		first := s.Reg.NextSession()
		for _, zone := range zones {
			s.OK("open " + team + " labels=zone:" + zone)
		}
		s.Wall += time.Hour
		for n := range scopes {
			s.OK(fmt.Sprintf("declare %s/%d by=zone spread=1", team, n))
			for session := first; session < s.Reg.NextSession(); session++ {
				s.OK(fmt.Sprintf("stand %d scope=%s/%d", session, team, n))
			}
		}
		s.Rebalance()
	}
	inZoneC := func() int { return len(s.Reg.LedBy(3, 100)) }
	start("billing", 6, "a", "b", "c")
	if start("search", 12, "a", "b"); inZoneC() != 6 {
		t.Errorf("under protocol 5, zone c leads %d of billing's 6 scopes; its rules must not change", inZoneC())
	}
	s.OK("activate version=6")
	s.Rebalance()
	if start("mail", 12, "a", "b"); inZoneC() != 2 {
		t.Errorf("zone c leads %d of billing's 6 scopes", inZoneC())
	}
}
