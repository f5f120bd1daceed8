package health

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestPeopleGetAnAgeAndOneCommandAndProgramsExactTimes(t *testing.T) {
	const job, key = "job backup (every 24h) ", "2026-01-01T00:00:00Z"
	for _, c := range []struct {
		kind             string
		age              time.Duration
		people, programs string
	}{
		{"failed", time.Second, "failed less than a minute ago", "failed at 2026-01-01T11:59:59.000Z while it ran " + key},
		{"interrupted", time.Hour, "was interrupted 60 minutes ago", "was interrupted at 2026-01-01T11:00:00.000Z while it ran " + key},
		{"hung", 5 * time.Hour, "may be hung: its run began 5 hours ago", "may be hung: " + key + " has been running since 2026-01-01T07:00:00.000Z"},
		{"overdue", 72 * time.Hour, "is overdue: it last succeeded 3 days ago", "is overdue: it last succeeded at 2025-12-29T12:00:00.000Z"},
	} {
		status := &controlpb.ReadStatusResponse{JobProblems: []*controlpb.JobProblem{
			{Scope: "backup", Schedule: "24h", Key: key, Kind: c.kind, Since: timestamppb.New(noon.Add(-c.age))},
		}}
		for forPrograms, want := range map[bool]string{false: c.people, true: c.programs} {
			got := Advisor{ForPrograms: forPrograms}.Judge([]View{{Name: "a", Status: status}}, noon).Troubles[0]
			if got.What != job+want || strings.Count(got.Todo, "`omnirelay") != 1 {
				t.Errorf("got %q, want %q with one command", got, job+want)
			}
		}
	}
}

func TestACordonExplainsAnOverdueJob(t *testing.T) {
	got := Advisor{}.jobTroubles(&controlpb.ReadStatusResponse{
		JobProblems:  []*controlpb.JobProblem{{Scope: "backup", Kind: "overdue"}, {Scope: "backup", Kind: "failed"}, {Scope: "other", Kind: "overdue"}},
		ScopeCordons: []*controlpb.ScopeCordon{{Scope: "backup", Why: "new disk"}},
	}, noon)
	for i, want := range []bool{true, false, false} {
		if strings.Contains(got[i].What, `cordoned ("new disk")`) != want || strings.Contains(got[i].Todo, "scopes uncordon backup") != want {
			t.Errorf("got %q; want the cordon as cause and remedy: %t", got[i], want)
		}
	}
}

func TestAnOverdueJobWithoutASuccessIsNotSaidToHaveOne(t *testing.T) {
	got := Advisor{}.jobProblem(&controlpb.JobProblem{Scope: "backup", Kind: "overdue", Since: timestamppb.New(noon.Add(-5 * time.Hour))}, noon)
	if want := "job backup is overdue: it has no recorded success, although it ran 5 hours ago"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
