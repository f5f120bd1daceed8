package registry

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// zoned returns a script with one stable process of the member w in each of the zones, which are sessions 1, 2 and so on.
func zoned(t *testing.T, zones ...string) *script {
	s := newScript(t)
	for _, zone := range zones {
		s.join(zone)
	}
	s.wall += time.Hour
	return s
}

func (s *script) join(zone string) {
	s.t.Helper()
	s.ok(fmt.Sprintf("open w process=%s%d labels=zone:%s stands=custom,shard", zone, s.g.NextSession(), zone))
}

// rebalance carries out automatic rebalancing until it is idle, and returns the number of moves.
func (s *script) rebalance() (moved int) {
	s.t.Helper()
	for {
		moves, _ := s.g.PlanMovesAt(0, int64(s.wall))
		if len(moves) == 0 {
			return moved
		}
		if moved > 10*len(s.g.scopes) {
			s.t.Fatalf("rebalancing does not end: %v", moves)
		}
		for _, m := range moves {
			c := s.commandFor(s.t, "read")
			c.Kind = &logpb.Command_Transfer{Transfer: m}
			s.apply(c)
			s.resign(m.Scope)
			moved++
		}
	}
}

// wantZones checks how many of the scopes that a pattern matches each zone leads.
func (s *script) wantZones(pattern string, want map[string]int) {
	s.t.Helper()
	got := map[string]int{}
	for id, sc := range s.g.scopes {
		if core.MatchScope(pattern, id) && sc.leader != nil {
			got[sc.leader.Labels["zone"]]++
		}
	}
	if !maps.Equal(got, want) {
		s.t.Fatalf("the zones lead %v of %s, want %v", got, pattern, want)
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
	s.ok("declare s by=zone zones=c,a,b")
	for _, next := range []string{"w/c3", "w/a1", "w/b2", "w/d4"} {
		s.wantProcess("s", next)
		s.ok("expire " + next[3:])
	}
}

func TestAHandoverGoesStraightToThePreferredZone(t *testing.T) {
	s := zoned(t, "a", "a", "b", "c")
	s.ok("declare "+shardIDs("n", 6)+" by=zone zones=a,b", "cordon w process=a1 drain=1")
	for id := range maps.Clone(s.g.asked) {
		s.resign(id)
	}
	s.wantZones("shard/*", map[string]int{"a": 6})
	s.wantMoves(0)
}

func TestLeadersReturnOnlyToAZoneThatIsStable(t *testing.T) {
	s := zoned(t, "a", "b", "b")
	s.ok("declare "+shardIDs("n", 4)+" by=zone zones=a,b stable=1m", "expire 1")
	s.join("a")
	for range 5 { // the zone flaps
		s.wall += time.Minute - 1
		s.wantMoves(0)
		s.ok("note 4", "cancel 4")
	}
	s.ok("expire 2") // even an election avoids it
	s.wantZones("shard/*", map[string]int{"b": 4})
	if !s.g.AnySettling(int64(s.wall)) {
		t.Error("the registrar would not look again")
	}
	s.wall += time.Minute
	if moved := s.rebalance(); moved != 4 || s.g.AnySettling(int64(s.wall)) {
		t.Errorf("%d moves; still settling: %t", moved, s.g.AnySettling(int64(s.wall)))
	}
	s.wantZones("shard/*", map[string]int{"a": 4})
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
			s.ok("declare s by=zone zones=a", "open x labels=zone:a stands=custom prepares=1")
			s.wall += time.Minute
			s.ok("transfer s to=x reason=rebalance")
			s.ok(flap...)
			if name == "preparing" {
				s.wantAsk("s", "")
			} else {
				s.resign("s")
			}
			s.wantProcess("s", "w/b1")
		})
	}
}

func TestAClockThatWasSetBackDoesNotKeepAZoneUnstable(t *testing.T) {
	s := zoned(t, "b")
	s.ok("declare s by=zone zones=a")
	s.join("a")
	s.wall -= 48 * time.Hour
	s.wantMoves(1)
}

func TestANewProcessInTheLeadersZoneNeedNotWait(t *testing.T) {
	s := zoned(t, "a")
	s.ok("declare " + shardIDs("n", 9) + " by=zone zones=a")
	s.join("a")
	s.wantMoves(4)
}

func TestEachFamilySpreadsEvenlyOverZonesOfAnySize(t *testing.T) {
	s := zoned(t, "a", "a", "a", "b", "c")
	s.ok("open unlabelled stands=shard priority=5", "declare "+shardIDs("n", 18)+" by=zone spread=1")
	s.ok("declare " + shardIDs("m", 4) + " by=zone spread=1 zones=a,b")
	s.wantZones("shard/n/*", map[string]int{"a": 6, "b": 6, "c": 6})
	s.wantZones("shard/m/*", map[string]int{"a": 2, "b": 2})
	s.wantMoves(0)
	s.ok("expire 5")
	s.wantZones("shard/n/*", map[string]int{"a": 9, "b": 9})
	s.join("c")
	s.wantMoves(0)
	s.wall += core.DefaultStableFor
	if moved := s.rebalance(); moved != 6 {
		t.Errorf("%d moves, want 6", moved)
	}
	s.wantZones("shard/n/*", map[string]int{"a": 6, "b": 6, "c": 6})
}

func TestAnEntryElectsFewerLeadersAmongManyZones(t *testing.T) {
	s := newScript(t)
	for i := range 4 * zoneWorkPerElection {
		s.join(fmt.Sprint("z", i))
	}
	s.ok("declare " + shardIDs("n", 1000) + " by=zone spread=1")
	left, _ := s.g.PlanElections(0)
	if s.g.led > core.MaxElections/8 || s.g.led+len(left) != 1000 {
		t.Errorf("one entry elected %d leaders, and the registrar finds %d vacancies", s.g.led, len(left))
	}
}

func TestADrainSpreadsTheSuccessorsThatPrepare(t *testing.T) {
	s := zoned(t, "a")
	s.ok("declare " + shardIDs("n", 8) + " by=zone spread=1 stable=0s")
	for _, zone := range []string{"b", "b", "b", "c"} {
		s.ok("open x stands=shard prepares=1 labels=zone:" + zone)
	}
	s.ok("cordon label=zone:a drain=1")
	if n := len(s.g.sessions[5].preparing); n != 4 {
		t.Errorf("zone c prepares for %d of 8 shards", n)
	}
}

func TestADeclarationWithoutAPlacementKeepsIt(t *testing.T) {
	s := zoned(t, "a", "b")
	s.ok("declare s by=zone spread=1", "declare s fast=1")
	if !s.g.scopes["s"].spreads() || len(s.g.spread) != 1 {
		t.Fatal("the placement was lost")
	}
	s.ok("declare s by=-")
	if s.g.scopes["s"].Spec.Placement != nil || len(s.g.spread)+s.g.placements != 0 {
		t.Fatal("the placement was not removed")
	}
}

func TestPlacementsCannotGrowIntoTheAdministratorsReserve(t *testing.T) {
	s := newScript(t, "declare s quota=w")
	s.g.scopeBytes += memberScopeBytes
	s.ok("declare s quota=w")
	s.refused("declare s by=zone spread=1 quota=w", core.CodeLimit, "only administrators")
}

func TestAZoneDrainCoversLaterProcessesAndCanBeUndone(t *testing.T) {
	s := zoned(t, "a", "b")
	s.ok("declare s1 s2 by=zone zones=a,b stable=0s", "cordon label=zone:a drain=1 within=5s actor=ops why=power")
	s.wantDue(5*time.Second, 2)
	s.join("a")
	s.resign("s1")
	s.wantProcess("s1", "w/b2")
	late, _ := s.g.Session(3)
	if actor, why, _ := s.g.DrainRequester(3); late.Health() != HealthDraining || late.CordonedBy != "zone=a" || actor != "ops" || why != "power" {
		t.Errorf("%+v, drained by %q because of %q", late, actor, why)
	}
	if got, want := s.g.Group(&logpb.Cordon{Label: "zone=a"}), (MemberStatus{Cordoned: true, Draining: true, Sessions: 2, Leads: 1, HandingOver: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	s.refused("cancel-transfer s2", core.CodeConflict, "zone=a")
	s.ok("cordon w drain=1", "uncordon w")
	s.wantAsk("s2", core.AskDrain)
	s.ok("uncordon label=zone:a")
	s.wantAsk("s2", "")
	s.rebalance()
	s.wantZones("*", map[string]int{"a": 2})
	if d := core.DetailsOf(s.last(core.EventMemberUncordoned)); d.Label != "zone=a" || s.g.AnyDraining() {
		t.Error(d, s.g.GroupCordons())
	}
}

func TestOneTeamsSpreadMovesNoScopeOfAnother(t *testing.T) {
	s := atProtocol5(t)
	start := func(team string, scopes int, zones ...string) {
		first := s.g.NextSession()
		for _, zone := range zones {
			s.ok("open " + team + " labels=zone:" + zone)
		}
		s.wall += time.Hour
		for n := range scopes {
			s.ok(fmt.Sprintf("declare %s/%d by=zone spread=1", team, n))
			for session := first; session < s.g.NextSession(); session++ {
				s.ok(fmt.Sprintf("stand %d scope=%s/%d", session, team, n))
			}
		}
		s.rebalance()
	}
	inZoneC := func() int { return len(s.g.LedBy(3, 100)) }
	start("billing", 6, "a", "b", "c")
	if start("search", 12, "a", "b"); inZoneC() != 6 {
		t.Errorf("under protocol 5, zone c leads %d of billing's 6 scopes; its rules must not change", inZoneC())
	}
	s.ok("activate version=6")
	s.rebalance()
	if start("mail", 12, "a", "b"); inZoneC() != 2 {
		t.Errorf("zone c leads %d of billing's 6 scopes", inZoneC())
	}
}
