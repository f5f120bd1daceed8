package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func underBothEvictions(t *testing.T, test func(t *testing.T, version int)) {
	for _, version := range []int{5, 6} {
		t.Run(fmt.Sprint("protocol ", version), func(t *testing.T) { test(t, version) })
	}
}

// runs returns the runs that the records describe.
func (s *script) runs() (all []string) {
	for _, r := range s.g.state.History {
		if d := core.DetailsOf(r); d.Run.Result != "" {
			took := time.Duration(r.WallNs - d.Run.StartedNs)
			all = append(all, fmt.Sprintf("%s #%d %s %s %v %s", d.Run.Key, d.Run.Attempt, r.MemberId, d.Run.Result, took, d.Run.Error))
		}
	}
	return all
}

func TestEveryRunLeavesOneRecordOfItsResult(t *testing.T) {
	for version, want := range map[int][]string{5: nil, 6: {
		"k #1 a failed 1s disk-full", "k #2 a interrupted 2s ", "k #2 a succeeded 5s ",
	}} {
		s := scriptAt(t, version, "open a", "stand 1 scope=job declare=1", "begin 1 job 1 k")
		s.wall += time.Second
		s.ok("finish 1 job 1 error=disk-full", "begin 1 job 2 k")
		s.wall += 2 * time.Second
		s.ok("expire 1 term=1 number=1", "open a")
		s.wall += 3 * time.Second
		s.ok("finish 2 job 2", "finish 2 job 2", "stand 2 scope=job", "close 2")
		if got := s.runs(); !slices.Equal(got, want) {
			t.Errorf("protocol %d records %q, want %q", version, got, want)
		}
	}
}

func TestTheCallersOfAJobAreElectedInTurn(t *testing.T) {
	for version, want := range map[int]string{5: "a", 6: "z"} {
		s := scriptAt(t, version, "open m", "stand 1 scope=job declare=1", "begin 1 job 1 k")
		s.ok("open z", "stand 2 scope=other declare=1", "stand 2 scope=job", "open a", "stand 3 scope=job", "stand 2 scope=job", "close 1")
		s.wantLeader("job", want)
	}
}

func TestAJobSaysWhenItIsOverdue(t *testing.T) {
	for _, key := range []string{"v1", hour(1) + " period=1h"} {
		s := scriptAt(t, 6, "open a", "stand 1 scope=job declare=1")
		s.run(key + " overdue=80h")
		for after, want := range map[time.Duration]int{79 * time.Hour: 0, 81 * time.Hour: 1} {
			if got := s.g.JobHistory("job").Problems(int64(s.wall + after)); len(got) != want {
				t.Errorf("%s has the problems %v after %v", key, got, after)
			}
		}
	}
}

func TestOneEntryForgetsOnlyAFewJobs(t *testing.T) {
	s := scriptAt(t, 6)
	s.g.jobs.limit = 256 << 10
	s.runOnce("billing", "billing/migrate", "v1", 0)
	forgotten := 0
	for n := range 4000 {
		before := len(s.g.state.Jobs)
		s.runOnce("worker", fmt.Sprintf("job/%036d", n), "k", 0)
		lost := before + 1 - len(s.g.state.Jobs)
		if forgotten += lost; lost > evictionBatch {
			t.Fatalf("job %d displaced %d others", n, lost)
		}
	}
	_, kept := s.g.Job("billing/migrate")
	if restored := restoreCopy(t, s.g); forgotten < 1000 || !kept || fmt.Sprint(restored.jobs.groups) != fmt.Sprint(s.g.jobs.groups) {
		t.Errorf("%d were forgotten; the other team's job is kept: %t; the groups are %v, and %v after a restart", forgotten, kept, s.g.jobs.groups, restored.jobs.groups)
	}
}
