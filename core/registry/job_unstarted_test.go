package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

// giveBack begins a key of the scope job, and reports it as unstarted.
func (s *script) giveBack(key string) {
	s.t.Helper()
	s.begin("job", key)
	s.g = restoreCopy(s.t, s.g)
	s.finish("job", "error=unstarted")
}

func (s *script) jobProblems() []JobProblem { return s.g.JobHistory("job").Problems(int64(s.wall)) }

func TestAnUnstartedRunIsAFailureOnlyBeforeProtocol9(t *testing.T) {
	for version, want := range map[int]int{8: 1, 9: 0} {
		s := scriptAt(t, version, "open a", "stand 1 scope=job declare=1")
		if s.giveBack("k"); len(s.jobProblems()) != want || s.begin("job", "k").Attempts != 1 {
			t.Errorf("protocol %d: %v, want %d problems and the attempt back", version, s.g.jobs.get("job"), want)
		}
	}
}

func TestAnUnstartedRunChangesNoProblem(t *testing.T) {
	for name, key := range map[string]func(int) string{
		"the same key": func(int) string { return "old" }, "other keys": func(n int) string { return fmt.Sprint("k", n) }, "later periods": hour,
	} {
		for _, failure := range []string{"error=full", ""} {
			s := scriptAt(t, 9, "open a", "stand 1 scope=job declare=1")
			s.begin("job", key(1))
			s.finish("job", "error=first")
			s.begin("job", "other")
			s.finish("job", failure)
			want := s.jobProblems()
			for n := range 3 * keptKeys {
				s.wall += time.Minute
				if s.giveBack(key(n + 1)); !slices.Equal(s.jobProblems(), want) {
					t.Fatalf("%s, run %d: got %v, want %v", name, n, s.jobProblems(), want)
				}
			}
		}
	}
}

func TestALateReportOfAnUnstartedRunEndsItsInterruption(t *testing.T) {
	s := scriptAt(t, 9, "open a", "stand 1 scope=job declare=1", "begin 1 job 1 k", "finish 1 job 1 error=full")
	want := s.jobProblems()
	s.ok("begin 1 job 2 k", "close 1", "open a", "finish 2 job 2 error=unstarted", "finish 2 job 2 error=unstarted")
	if keys := s.g.JobHistory("job").Keys(1); !slices.Equal(s.jobProblems(), want) || keys[0].Attempts != 1 {
		t.Errorf("got %v and %v, want %v and one attempt", s.jobProblems(), keys, want)
	}
}

func TestAJobThatNeverStartsBecomesOverdue(t *testing.T) {
	for _, key := range []func(int) string{
		func(int) string { return "k overdue=90m" }, func(n int) string { return fmt.Sprint("k", n, " overdue=90m") },
		func(n int) string { return hour(n+1) + " period=1h" },
	} {
		s := scriptAt(t, 9, "open a", "stand 1 scope=job declare=1")
		for n := range 3 * keptKeys {
			s.giveBack(key(n))
			if got := s.jobProblems(); (len(got) > 0) != (n >= 2) || n >= 2 && got[0].Kind != core.JobOverdue {
				t.Fatalf("%s after %d hours: %v", key(n), n, got)
			}
			s.wall += time.Hour
		}
	}
}
