package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/wire/controlpb"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// shards returns n scopes, each completed by fill.
func shards(n int, fill func(*controlpb.Scope)) (all []*controlpb.Scope) {
	for i := range n {
		all = append(all, &controlpb.Scope{Id: fmt.Sprintf("shard/a/%02d", i)})
		fill(all[i])
	}
	return all
}

// wantTroubles judges the status of a node that is ready. Each item of want must occur in the trouble at its position.
func wantTroubles(t *testing.T, status *controlpb.ReadStatusResponse, want ...string) *Verdict {
	t.Helper()
	v := Advisor{}.Judge([]View{{Name: "a", Status: status}}, noon)
	if len(v.Troubles) != len(want) {
		t.Fatalf("troubles %q, want %q", v.Troubles, want)
	}
	for i, trouble := range v.Troubles {
		if got := trouble.What + " -> " + trouble.Todo; !strings.Contains(got, want[i]) {
			t.Errorf("trouble %q lacks %q", got, want[i])
		}
	}
	return v
}

func TestOneCauseIsReportedOnce(t *testing.T) {
	unwanted := func(s *controlpb.Scope) { s.Vacancy = &controlpb.Vacancy{Reason: "nobody-stands"} }
	wantTroubles(t, &controlpb.ReadStatusResponse{VacantScopes: 19, Vacancies: shards(19, unwanted)},
		"19 scopes (shard/a/00, shard/a/01, shard/a/02, ...) have no leader: they have no candidates -> start")
	wantTroubles(t, &controlpb.ReadStatusResponse{VacantScopes: 32, Vacancies: shards(20, unwanted)},
		"no candidates; another 12 scopes have no leader either")

	mixed := shards(3, unwanted)
	mixed[1].Vacancy = &controlpb.Vacancy{Reason: "cordoned", MemberId: "w"}
	wantTroubles(t, &controlpb.ReadStatusResponse{VacantScopes: 4, Vacancies: mixed},
		"shard/a/00 and shard/a/02 have no leader", "shard/a/01 has no leader: candidate w is cordoned", "1 more scope has no leader")

	slow := shards(19, func(s *controlpb.Scope) {
		s.Leader, s.HandOver = &controlpb.LeadershipToken{LeaderId: "w"}, &controlpb.HandOver{Since: timestamppb.New(noon.Add(-time.Minute))}
	})
	wantTroubles(t, &controlpb.ReadStatusResponse{HandOvers: slow}, "w was asked 1 minute ago to hand over 19 scopes (")
}

func TestAnExpiredLeaseGetsItsOwnAdvice(t *testing.T) {
	lease := func(name string) *controlpb.Scope {
		return &controlpb.Scope{Id: "lease/billing/" + name, Vacancy: &controlpb.Vacancy{Reason: "nobody-stands", LastHolder: "pod-" + name}}
	}
	v := wantTroubles(t, &controlpb.ReadStatusResponse{Vacancies: []*controlpb.Scope{lease("a")}},
		"the Lease expired; its last holder was pod-a")
	if todo := v.Troubles[0].Todo; !strings.Contains(todo, "`kubectl delete lease a --namespace billing`") || strings.Contains(todo, "job") {
		t.Errorf("the advice is %q", todo)
	}
	wantTroubles(t, &controlpb.ReadStatusResponse{Vacancies: []*controlpb.Scope{lease("a"), lease("b")}},
		"lease/billing/a last held by pod-a and lease/billing/b last held by pod-b")
}

func TestNodesThatKeepScopesFromApplications(t *testing.T) {
	held := []*controlpb.NodeLeadership{{Scope: "global-control", Node: "a", WaitingMember: "app", WaitingProcess: "web-1"}}
	wantTroubles(t, &controlpb.ReadStatusResponse{LedByNodeCount: 1, LedByNode: held},
		"while app/web-1 waits for it -> set `ledBy: members` for global-control")
	for _, s := range shards(19, func(*controlpb.Scope) {}) {
		held = append(held, &controlpb.NodeLeadership{Scope: s.GetId()})
	}
	wantTroubles(t, &controlpb.ReadStatusResponse{LedByNodeCount: 33, LedByNode: held}, "nodes lead 33 scopes (global-control, ")
}

func TestOnlyLastingUnmetAssignmentsAreReported(t *testing.T) {
	unmet := func(reason string, since time.Duration) *controlpb.ReadStatusResponse {
		status := &controlpb.ReadStatusResponse{}
		for _, s := range shards(19, func(*controlpb.Scope) {}) {
			status.UnmetAssignments = append(status.UnmetAssignments, &controlpb.Assignment{
				Scope: s.GetId(), MemberId: "app", Process: "web-1", Reason: reason, LeaderId: "app",
				AssignedAt: timestamppb.New(noon.Add(-time.Hour)), UnmetSince: timestamppb.New(noon.Add(-since)),
			})
		}
		return status
	}
	wantTroubles(t, unmet("absent", time.Second))
	wantTroubles(t, unmet("absent", time.Minute), "19 scopes (shard/a/00, shard/a/01, shard/a/02, ...) are assigned to app/web-1")
	vacant := unmet("absent", time.Minute)
	for _, x := range vacant.GetUnmetAssignments() {
		x.LeaderId = ""
	}
	wantTroubles(t, vacant)
	if v := wantTroubles(t, unmet("cordoned", time.Minute)); len(v.Notes) != 1 {
		t.Errorf("notes %q, want one", v.Notes)
	}
}

func TestEachUnhealthyProcessIsReportedOnce(t *testing.T) {
	wantTroubles(t, &controlpb.ReadStatusResponse{
		Ailing: []*controlpb.Peer{{Id: "solo", Status: "suspect"}, {Id: "planned", Status: "unknown", Cordoned: true}},
		AilingProcesses: []*controlpb.Process{
			{MemberId: "solo", Name: "p", Health: "suspect"},
			{MemberId: "app", Name: "web-1", Health: "suspect"},
			{MemberId: "app", Name: "web-2", Health: "alive", Cordoned: true},
		},
	}, "member solo is suspect", "process app/web-1 is suspect -> `omnirelay mesh peers status app/web-1`")
}

func TestARemovedNodeNeedsNoRepair(t *testing.T) {
	status := &controlpb.ReadStatusResponse{
		Node: "a", Store: "raft", Nodes: []*controlpb.Node{{Name: "a", Stage: "voter", Registrar: true}},
		Removed: []string{"b"}, Ailing: []*controlpb.Peer{{Id: "b", Status: "dead"}},
	}
	for _, name := range []string{"b", ""} { // the page knows only the addresses of the cluster file
		v := Advisor{}.Judge([]View{{Name: "a", Status: status}, {Name: name, Address: "b:1", Failure: "connection refused"}}, noon)
		if v.State != Healthy || len(v.Nodes) != 1 || len(v.Notes) != 1 || !strings.Contains(v.Notes[0], "delete it from the cluster file") {
			t.Errorf("with the name %q: %+v", name, v)
		}
	}
}

func TestAZoneThatStillLeadsIsDraining(t *testing.T) {
	for leads, want := range map[uint32]string{0: "zone eu-c is drained; ", 2: "zone eu-c is draining, and still leads 2 scopes; "} {
		v := wantTroubles(t, &controlpb.ReadStatusResponse{DrainedZones: []*controlpb.Zone{{Name: "eu-c", Label: "zone", Leads: leads}}})
		if len(v.Notes) != 1 || !strings.HasPrefix(v.Notes[0], want) {
			t.Errorf("notes %q, want %q", v.Notes, want)
		}
	}
}

func TestTroublesOfShardsNameTheirRemedies(t *testing.T) {
	full := shards(2, func(s *controlpb.Scope) { s.Vacancy = &controlpb.Vacancy{Reason: "at-capacity"} })
	wantTroubles(t, &controlpb.ReadStatusResponse{VacantScopes: 2, Vacancies: full}, "their capacities allow -> start more workers")
	wantTroubles(t, &controlpb.ReadStatusResponse{OrphanedAssignments: []*controlpb.Assignment{{Scope: "shard/a/01"}}},
		"mesh assignments clear 'shard/a/*'")
}
