package registry

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// twoHosts returns a registry in which a (session 1) leads the scope job under fence 1 and has begun the key
// k, and b (session 2) waits.
func twoHosts(t *testing.T) *script {
	return newScript(t, "open a", "open b", "stand 1 scope=job declare=1", "stand 2 scope=job declare=1", "begin 1 job 1 k")
}

func (s *script) wantResult(scope, result string) JobStatus {
	s.t.Helper()
	s.g = restoreCopy(s.t, s.g)
	job, known := s.g.Job(scope)
	if !known || job.LastResult() != result {
		s.t.Fatalf("the job of %s is %+v, want the result %s", scope, job, result)
	}
	return job
}

// runOnce does what a member does for one job in a session of its own, and reports whether the key ran. With
// an empty key it only leads the scope.
func (s *script) runOnce(member, scope, key string, period time.Duration) bool {
	s.t.Helper()
	do := func(c *logpb.Command) *core.Result {
		c.RequestId, c.Base = fmt.Sprint("job-", s.g.Revision()), s.g.Revision()
		r := s.applyUnchecked(c)
		if r.Code != "" {
			s.t.Fatalf("%s: %v", scope, r)
		}
		return r
	}
	session := do(&logpb.Command{Quota: &logpb.Quota{MemberId: member}, Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: member, Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: scope}, Declare: true}},
	}}}).Session
	token, _ := s.g.Token(scope)
	ran := key != "" && !do(&logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: &logpb.BeginRun{
		Session: session, Scope: scope, Fence: token.Fence, Key: key, PeriodNs: int64(period),
	}}}).Completed
	if ran {
		do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{
			Session: session, GivenUp: []*logpb.Leadership{{Scope: scope, Fence: token.Fence}},
			Finished: []*logpb.RunOutcome{{Scope: scope, Fence: token.Fence, Succeeded: true}},
		}}})
	}
	do(&logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: session}}})
	s.wall += time.Millisecond
	return ran
}

func TestOnlyASuccessCompletesAKey(t *testing.T) {
	for end, result := range map[string]string{
		"finish 1 job 1": core.RunSucceeded, "finish 1 job 1 error=full": core.RunFailed,
		"resign 1 job 1": core.RunInterrupted, "close 1": core.RunInterrupted, "expire 1 term=1 number=1": core.RunInterrupted,
	} {
		t.Run(end, func(t *testing.T) {
			s := twoHosts(t)
			s.wantResult("job", core.RunRunning)
			s.wall += time.Minute
			s.ok(end)
			s.wantLeader("job", "b") // in the same entry
			job, succeeded := s.wantResult("job", result), result == core.RunSucceeded
			if job.LastRun.DurationNs != int64(time.Minute) || (job.LastSuccess != nil) != succeeded {
				t.Errorf("the job is %+v", job)
			}
			s.wall = 0 // no decision depends on the wall clock
			if r := s.do("begin 2 job 2 k"); r.Code != "" || r.Completed != succeeded {
				t.Errorf("the next host got %v", r)
			}
		})
	}
}

func TestOnlyTheLeaderBeginsAndOnlyOnce(t *testing.T) {
	s := twoHosts(t)
	s.refused("begin 2 job 1 other", core.CodeNotLeader, "does not lead")
	s.refused("begin 1 job 2 other", core.CodeNotLeader, "does not lead")
	s.refused("begin 1 job 1 other", core.CodeConflict, "another key")
	s.wall += time.Minute
	s.ok("begin 1 job 1 k", "finish 1 job 1")
	if job := s.wantResult("job", core.RunSucceeded); job.LastRun.DurationNs != int64(time.Minute) {
		t.Errorf("the repeated request restarted the run: %v", job.LastRun)
	}
	s.refused("finish 2 job 2", core.CodeNotLeader, "began no run")
}

func TestALateResultCountsUntilAnotherRunBegins(t *testing.T) {
	s := twoHosts(t)
	s.ok("expire 1 term=1 number=1", "open a")
	s.refused("finish 1 job 1", core.CodeSessionEnded, "has ended")
	s.refused("finish 2 job 1", core.CodeNotLeader, "began no run")
	s.ok("finish 3 job 1", "finish 3 job 1")
	s.refused("finish 3 job 1 error=no", core.CodeNotLeader, "not recorded")
	s.wantResult("job", core.RunSucceeded)
	s.ok("begin 2 job 2 next", "finish 3 job 1") // a retry whose first reply was lost
	s.wantLeader("job", "b")

	s = twoHosts(t)
	s.ok("expire 1 term=1 number=1", "open a", "begin 2 job 2 k")
	s.refused("finish 3 job 1", core.CodeNotLeader, "a later run has begun")
	s.wantResult("job", core.RunRunning)
}

func TestProtocol4RemembersTheLatestKeys(t *testing.T) {
	s := scriptAt(t, 4)
	for i := range core.MaxCompletedKeys + 1 {
		if !s.runOnce("a", "job", fmt.Sprint(i), 0) {
			t.Fatalf("key %d did not run", i)
		}
	}
	if s.runOnce("b", "job", "1", 0) || !s.runOnce("b", "job", "0", 0) {
		t.Errorf("want exactly the latest %d keys to be remembered", core.MaxCompletedKeys)
	}
}

func TestAHistoryOutlivesCollectionButNotRetirement(t *testing.T) {
	s := newScript(t)
	s.runOnce("a", "job", "k", 0)
	s.collectAfter(40 * 24 * time.Hour)
	s.wantState("job", "undeclared")
	if s.runOnce("b", "job", "k", 0) {
		t.Error("the key ran again after its scope was collected")
	}
	for _, wait := range []time.Duration{0, core.MaxIdle} {
		s.collectAfter(wait)
		s.ok("retire job")
		s.refused("retire job", core.CodeNotFound, "not declared")
		if !s.runOnce("b", "job", "k", 0) {
			t.Errorf("the key is still completed after a retirement %v after its run", wait)
		}
	}
}

func TestAFloodOfJobsDisplacesOnlyItsOwnHistories(t *testing.T) {
	underBothEvictions(t, func(t *testing.T, version int) {
		s := scriptAt(t, version)
		s.g.jobs.limit = 16 << 10
		s.runOnce("flood", "job/twice", "old", 0)
		kept := []struct {
			member, scope string
			period        time.Duration
		}{{"other", "job/other-member", 0}, {"flood", "backup/other-prefix", 0}, {"flood", "job/periodic", time.Hour}, {"flood", "job/twice", 0}}
		for _, job := range kept {
			s.runOnce(job.member, job.scope, "k", job.period)
		}
		for i := range 2000 {
			s.runOnce("flood", fmt.Sprint("job/", i), "k", 0)
			if s.g.jobs.bytes > s.g.jobs.limit {
				t.Fatalf("the histories take %d bytes", s.g.jobs.bytes)
			}
		}
		for _, job := range kept {
			if s.runOnce(job.member, job.scope, "k", 0) {
				t.Errorf("%s ran again", job.scope)
			}
		}
		if s.runOnce("flood", "job/1900", "k", 0) || !s.runOnce("flood", "job/0", "k", 0) {
			t.Error("want the flood's recent jobs to be remembered, and its oldest forgotten")
		}
		if restored := restoreCopy(t, s.g); restored.jobs.bytes != s.g.jobs.bytes {
			t.Errorf("%d bytes after a restart, %d before", restored.jobs.bytes, s.g.jobs.bytes)
		}
	})
}

func TestLongHistoriesAreShortenedBeforeAnyIsForgotten(t *testing.T) {
	underBothEvictions(t, func(t *testing.T, version int) {
		s := scriptAt(t, version)
		s.g.jobs.limit = 16 << 10
		key := func(day int) string { return fmt.Sprintf("%020d", day) }
		for day := range 60 {
			for tenant := range 20 {
				s.runOnce("a", fmt.Sprint("tenant/", tenant), key(day), 0)
			}
			for tenant := range 20 {
				if s.runOnce("b", fmt.Sprint("tenant/", tenant), key(day), 0) {
					t.Fatalf("day %d of tenant %d ran again", day, tenant)
				}
			}
		}
	})
}

func TestRunningJobsAreNeverForgotten(t *testing.T) {
	for version, spare := range map[int]int{4: 100, 5: jobGrowth - 1, 6: jobGrowth - 1} {
		s := scriptAt(t, version, "open a", "open b", "stand 1 scope=job declare=1", "stand 2 scope=job declare=1", "begin 1 job 1 k")
		s.g.jobs.limit = s.g.jobs.bytes + spare
		s.ok("stand 1 scope=second declare=1")
		s.refused("begin 1 second 2 k", core.CodeLimit, "running jobs")
		s.ok("finish 1 job 1", "begin 1 second 2 k")
	}
}

func TestJobsWaitForProtocol4(t *testing.T) {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
	s.ok("bootstrap", "open a", "stand 1 scope=job declare=1")
	s.refused("begin 1 job 1 k", core.CodeUnsupported, "protocol version 4")
	s.refused("finish 1 job 1", core.CodeUnsupported, "protocol version 4")
	s.ok("close 1")
	s.wantState("job", "vacant")
}

func TestInvalidRunsAreRefused(t *testing.T) {
	for line, field := range map[string]string{
		"begin 1 job 1 " + strings.Repeat("k", core.MaxRunKey+1): "key", "begin 1 job 1 k period=1ms": "period", "begin 1 job 1 k period=-1h": "period",
		"begin 1 job 1 k limit=-1s": "maxRunTime", "await job k": "period", "complete-key job schedule=1h": "key", "forget-key job": "key",
		"begin 1 job 1 k schedule=" + strings.Repeat("s", core.MaxSchedule+1): "schedule",
		"begin 1 a//b 1 k": "scope", "begin 0 job 1 k": "session", "finish 1 job 1 error=" + strings.Repeat("e", core.MaxRunError+1): "error",
	} {
		if code, got := coretest.Refusal(t, ValidateCommand(newScript(t).command(coretest.Parse(t, line)))); code != core.CodeInvalid || got != field {
			t.Errorf("%.40s: %s for the field %q, want invalid for %q", line, code, got, field)
		}
	}
}

var shortLived = flag.Int("short-lived", 100_000, "how many scopes TestShortLivedScopesNeverReachALimit leads without -short")

// A program leads a new scope again and again, within the default quota.
func TestShortLivedScopesNeverReachALimit(t *testing.T) {
	n := *shortLived
	if testing.Short() {
		n = core.MaxIdleScopes + 2*collectBatch
	}
	for name, key := range map[string]string{"Run": "", "Once": "2026-12-26"} {
		t.Run(name, func(t *testing.T) {
			before, s := liveHeap(), newScript(t)
			s.runOnce("worker", "job/monthly", "december", 30*24*time.Hour)
			for i := 1; i <= n; i++ {
				s.runOnce("worker", fmt.Sprintf("job/%036d", i), key, 0)
				if i%(n/4) == 0 {
					t.Logf("after %d: %d scopes, %d jobs, %d MiB of live heap", i, len(s.g.scopes), len(s.g.state.Jobs), (liveHeap()-before)>>20)
				}
			}
			if len(s.g.scopes) > core.MaxIdleScopes || s.g.jobs.bytes > core.MaxJobBytes || s.g.LastFence() <= uint64(n) {
				t.Errorf("%d scopes, %d bytes of jobs, last fence %d", len(s.g.scopes), s.g.jobs.bytes, s.g.LastFence())
			}
			if s.runOnce("worker", "job/monthly", "december", 0) {
				t.Error("the monthly job ran again")
			}
			t.Logf("snapshot: %d MiB", len(coretest.Must(EncodeSnapshot(s.g.Snapshot())))>>20)
		})
	}
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
