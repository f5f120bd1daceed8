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
	wantTroubles(t, &controlpb.ReadStatusResponse{HandOvers: slow}, "w was asked at 2026-01-01T11:59:00.000Z to hand over 19 scopes (")
}
