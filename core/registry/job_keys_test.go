package registry

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// scriptAt is newScript under the rules of a protocol version.
func scriptAt(t *testing.T, version int, lines ...string) *script {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}, wall: 1000 * time.Hour}
	s.ok("bootstrap", fmt.Sprint("activate version=", version))
	s.ok(lines...)
	return s
}

// oneHost returns a registry in which session 1 is the only candidate for the scope job.
func oneHost(t *testing.T) *script { return newScript(t, "open a", "stand 1 scope=job declare=1") }

// hour names the nth hour before the script's wall clock began, so that all hours up to 1000 are timely.
func hour(n int) string { return fmt.Sprintf("h%d schedule=1h start=%d", n, n*3600) }

// begin has the leader of a scope begin a key, which may be followed by options.
func (s *script) begin(scope, key string) *core.Result {
	s.t.Helper()
	token, _ := s.g.Token(scope)
	r := s.do(fmt.Sprintf("begin %d %s %d %s", token.Session, scope, token.Fence, key))
	if r.Code != "" || r.Completed != (r.Verdict != core.KeyDue) && s.g.KeepsJobKeys() {
		s.t.Fatalf("%s of %s: %v", key, scope, r)
	}
	return r
}

func (s *script) finish(scope, failure string) {
	s.t.Helper()
	token, _ := s.g.Token(scope)
	s.ok(fmt.Sprintf("finish %d %s %d %s", token.Session, scope, token.Fence, failure))
}

// run runs keys of the scope job to success.
func (s *script) run(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		if r := s.begin("job", key); r.Completed {
			s.t.Fatalf("%s did not run: %v", key, r)
		}
		s.finish("job", "")
	}
}

// wantVerdict checks what a waiter for a key of the scope job is told, also after a restart.
func (s *script) wantVerdict(key, want string) {
	s.t.Helper()
	work := s.command(coretest.Parse(s.t, "begin 1 job 1 "+key)).GetBeginRun()
	for _, g := range []*Registry{s.g, restoreCopy(s.t, s.g)} {
		if got := g.JobHistory("job").Verdict(work); got != want {
			s.t.Fatalf("%s is %s, want %s", key, got, want)
		}
	}
}

// jobRecords returns the reasons and subjects of the records about a job.
func (s *script) jobRecords(scope string) (all []string) {
	for _, r := range s.g.state.History {
		if core.EventKind(r.Kind) == core.EventJobChanged && r.Scope == scope {
			all = append(all, r.Reason+": "+r.Subject)
		}
	}
	return all
}

func TestRebalancingAndPrioritiesLeaveARunAlone(t *testing.T) {
	s := newScript(t, "open a", "open b", "stand 1 scope=job declare=1", "stand 2 scope=job priority=9")
	planned := s.g.PlanRebalance()
	s.ok("begin 1 job 1 k")
	s.wantMoves(0)
	if len(planned) != 1 || len(s.g.PlanRebalance()) != 0 {
		t.Fatalf("%d moves before the run, %d during it", len(planned), len(s.g.PlanRebalance()))
	}
	s.refused("transfer job to=b reason=rebalance", core.CodeConflict, "began to run a job")
	s.ok("transfer job to=b") // an operator may
}

func TestNoRunBeginsDuringAHandover(t *testing.T) {
	s := newScript(t, "open a", "open b", "stand 1 scope=job declare=1", "stand 2 scope=job", "transfer job to=b reason=rebalance")
	s.refused("begin 1 job 1 k attempts=1", core.CodeNotLeader, "being handed over")
	s.resign("job")
	s.run("k attempts=1")
}

func TestFastFailoverLeavesARunAlone(t *testing.T) {
	for version, leader := range map[int]string{4: "b", 5: "a"} {
		s := scriptAt(t, version, "declare job fast=1", "open a", "open b", "stand 1 scope=job", "stand 2 scope=job", "begin 1 job 1 k")
		s.ok("note 1 term=1 number=1")
		s.wantLeader("job", leader)
		s.ok("expire 1 term=1 number=2")
		s.wantLeader("job", "b")
	}
}

func TestALaterPeriodSupersedesEarlierOnes(t *testing.T) {
	s := oneHost(t)
	s.begin("job", hour(0))
	for n := 1; n <= 200; n++ { // the run hangs
		s.ok("await job " + hour(n))
		s.wantVerdict(hour(n-1), core.KeySuperseded)
		s.wantVerdict(hour(n), core.KeyDue)
	}
	if keys := s.g.jobs.get("job").Keys; len(keys) != 2 {
		t.Errorf("the job keeps %v", keys)
	}
	s.finish("job", "")
	s.wantVerdict(hour(0), core.KeyCompleted)
	if r := s.begin("job", hour(199)); r.Verdict != core.KeySuperseded {
		t.Errorf("an earlier period got %v", r)
	}
	for n := 200; n < 400; n++ {
		s.run(hour(n))
	}
	s.wantVerdict(hour(200), core.KeySuperseded)
	s.wantVerdict(hour(400-keptKeys), core.KeyCompleted)
	if keys, records := s.g.jobs.get("job").Keys, s.jobRecords("job"); len(keys) != keptKeys || records != nil {
		t.Errorf("the job keeps %d keys, with the records %q", len(keys), records)
	}
}

func TestAClockThatIsAheadStopsNoJob(t *testing.T) {
	s := oneHost(t)
	for n := range 3 * keptKeys {
		s.run(hour(5000+n), hour(n))
		s.wantVerdict(hour(n), core.KeyCompleted)
	}
	s.wall = 5000 * time.Hour
	s.wantVerdict(hour(5000), core.KeyCompleted)
	s.wantVerdict(hour(4999), core.KeyDue)
}

func TestSchedulesShareNoKeys(t *testing.T) {
	s := oneHost(t)
	s.run("midnight schedule=1h start=0", hour(1))
	s.wantVerdict("midnight schedule=24h start=0", core.KeyDue)
	s.wantVerdict("midnight", core.KeyCompleted)
	s.run("midnight schedule=24h start=0")
	for n := 2; n < 200; n++ {
		s.run(hour(n))
	}
	s.wantVerdict("midnight schedule=24h start=0", core.KeyCompleted)
	for n := range core.MaxSchedules - 2 {
		s.run(fmt.Sprintf("k schedule=%ds", n+1))
	}
	s.refused("await job k schedule=another", core.CodeLimit, "schedules")
	s.ok("forget-key job schedule=1s", "await job k schedule=another")
}

func TestKeysOfProtocol4StillCount(t *testing.T) {
	s := scriptAt(t, 4, "open a", "stand 1 scope=job declare=1")
	s.run("named", "midnight period=1h")
	for _, line := range []string{"await job " + hour(1), "forget-key job key=named", "begin 1 job 3 k attempts=1"} {
		s.refused(line, core.CodeUnsupported, "protocol version 5")
	}
	full := s.command(coretest.Parse(t, "begin 1 job 3 "+hour(7)+" limit=1s since=1"))
	if r := s.apply(s.g.Compatible(full)); r.Code != "" || r.Verdict != "" || full.GetBeginRun().Period == nil {
		t.Fatalf("a run with the fields of protocol 5 got %v", r)
	}
	s.ok("activate version=5")
	s.finish("job", "")
	for _, key := range []string{"named", "midnight schedule=1h", "midnight schedule=24h", hour(7)} {
		s.wantVerdict(key, core.KeyCompleted)
	}
	s.ok("forget-key job key=named", "forget-key job key=midnight schedule=1h")
	s.run("named", "midnight schedule=1h")
}

func TestAttemptsAreCountedAcrossHosts(t *testing.T) {
	s := twoHosts(t)
	s.wantVerdict("k attempts=1", core.KeyDue) // its only run may still succeed
	s.ok("expire 1 term=1 number=1")
	s.wantVerdict("k attempts=1", core.KeyExhausted)
	s.run("other")
	for range 2 { // a repeated request is no further attempt
		if r := s.begin("job", "k attempts=2"); r.Attempts != 2 || r.Completed {
			t.Fatalf("the second run got %v", r)
		}
	}
	s.finish("job", "error=again")
	if r := s.begin("job", "k attempts=2"); r.Verdict != core.KeyExhausted {
		t.Fatalf("the third run got %v", r)
	}
	s.ok("forget-key job key=k")
	s.run("k attempts=1")
}

func TestAnOperatorCompletesAndForgetsKeys(t *testing.T) {
	s := newScript(t)
	s.refused("forget-key job key=v1", core.CodeNotFound, "no job history")
	s.ok("complete-key job key=v1", "open a", "stand 1 scope=job declare=1")
	s.wantVerdict("v1", core.KeyCompleted)
	if jobs := s.g.ListJobs(); jobs.Len() != 1 || len(jobs.Steadiest(1)) != 0 {
		t.Error("want the job to be listed, without metrics")
	}
	s.refused("forget-key job key=v2", core.CodeNotFound, "does not remember v2")
	s.begin("job", "v2")
	s.refused("forget-key job key=v2", core.CodeConflict, "is running")
	s.ok("complete-key job key=v2")
	s.finish("job", "error=late")
	s.wantVerdict("v2", core.KeyCompleted)

	s.refused("complete-key job key=k schedule=1h", core.CodeNotFound, "leave the schedule out")
	s.run("k schedule=1h", "k schedule=24h")
	s.refused("forget-key job key=k", core.CodeConflict, "1h and 24h")
	s.ok("forget-key job key=k schedule=24h")
	s.wantVerdict("k schedule=1h", core.KeyCompleted)
	s.wantVerdict("k schedule=24h", core.KeyDue)
	s.ok("forget-key job key=k")
	s.wantVerdict("k schedule=1h", core.KeyDue)
	want := []string{"key-completed: v1", "key-completed: v2", "key-forgotten: k of schedule 24h", "key-forgotten: k"}
	if got := s.jobRecords("job"); !slices.Equal(got, want) {
		t.Errorf("the records are %q", got)
	}
}

func TestAnOperatorsDecisionEndsTheAlarmAboutAnInterruptedRun(t *testing.T) {
	s := oneHost(t)
	s.ok("begin 1 job 1 k", "expire 1 term=1 number=1")
	s.wantState("job", "vacant")
	s.ok("complete-key job key=k")
	s.wantState("job", "idle")
}

func TestTheRecordOfAJobWithLabelsSurvivesASnapshot(t *testing.T) {
	s := newScript(t, "declare shard/ns/1", "complete-key shard/ns/1 key=v1")
	if restored := restoreCopy(t, s.g); !proto.Equal(restored.History().Last(), s.g.History().Last()) {
		t.Errorf("the record is now %v", restored.History().Last())
	}
}

func TestNoNamedKeyIsForgottenSilently(t *testing.T) {
	s := oneHost(t)
	s.g.jobs.keys = 160
	since := fmt.Sprint(" since=", s.g.Revision())
	for n := range 160 {
		s.run(fmt.Sprint("v", n))
	}
	s.wantVerdict("v0"+since, core.KeyCompleted)
	s.run("v160")
	if got, want := s.jobRecords("job"), "history-shortened: 21 keys up to v20"; len(got) != 1 || got[0] != want {
		t.Errorf("the records are %q, want %q", got, want)
	}
	if n := s.g.JobHistory("job").Forgotten(); n != 21 {
		t.Errorf("%d keys count as forgotten", n)
	}
	s.wantVerdict("v21"+since, core.KeyCompleted)
	s.wantVerdict("v0"+since, core.KeyUncertain) // it succeeded while this caller waited
	s.wantVerdict(fmt.Sprint("v0 since=", s.g.Revision()), core.KeyDue)
}

func TestAForgottenJobLeavesARecordAndAHorizon(t *testing.T) {
	underBothEvictions(t, func(t *testing.T, version int) {
		s := scriptAt(t, version)
		s.g.jobs.limit = 16 << 10
		since := fmt.Sprint(" since=", s.g.Revision())
		s.runOnce("a", "job", "k", 0)
		for i := 0; s.g.jobs.get("job") != nil; i++ {
			s.runOnce("a", fmt.Sprint("job/", i), "k", 0)
		}
		if got := s.jobRecords("job"); !slices.Equal(got, []string{"history-forgotten: k"}) {
			t.Errorf("the records are %q", got)
		}
		s.wantVerdict("k"+since, core.KeyUncertain)
		s.runOnce("a", "job", "other", 0)
		s.wantVerdict("k"+since, core.KeyUncertain)
	})
}

// One team's hourly jobs all run at the same time, with periods or with named keys. Another team has a monthly job and many
// migrations.
func TestACrowdOfJobsLeavesOtherTeamsAlone(t *testing.T) {
	underBothEvictions(t, func(t *testing.T, version int) {
		for name, key := range map[string]func(int) string{"periods": hour, "named keys": func(n int) string { return fmt.Sprintf("%020d", n) }} {
			t.Run(name, func(t *testing.T) {
				s := scriptAt(t, version, "open billing", "open sync", "stand 1 scope=job declare=1", "stand 1 scope=monthly declare=1", "stand 2 kind=sync")
				s.g.jobs.limit = 44 << 10
				s.begin("monthly", "december")
				s.finish("monthly", "")
				for n := range 129 {
					s.run(fmt.Sprint("v", n))
				}
				var crowd []string
				for n := range 56 {
					crowd = append(crowd, fmt.Sprint("sync/", n))
				}
				s.ok("declare kind=sync " + strings.Join(crowd, " "))
				for n := range 40 {
					for _, scope := range crowd {
						s.begin(scope, key(n))
					}
					for _, scope := range crowd {
						s.finish(scope, "")
					}
				}
				if got := slices.Concat(s.jobRecords("job"), s.jobRecords("monthly")); got != nil || !s.begin("monthly", "december").Completed {
					t.Errorf("the other team lost keys: %q", got)
				}
				s.wantVerdict("v0", core.KeyCompleted)
				shortened := 0
				for _, scope := range crowd {
					if shortened += len(s.jobRecords(scope)); !s.begin(scope, key(39)).Completed {
						t.Errorf("%s was forgotten", scope)
					}
				}
				if (shortened > 0) != (name == "named keys") || s.g.jobs.bytes > s.g.jobs.limit {
					t.Errorf("%d histories lost keys, and all take %d bytes", shortened, s.g.jobs.bytes)
				}
			})
		}
	})
}

func TestOneCommandFitsIntoJobGrowth(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n) }
	period := &logpb.Period{Schedule: long(core.MaxSchedule), StartS: -1, StartNs: 1e9}
	run := &logpb.Run{
		Key: long(core.MaxRunKey), MemberId: long(core.MaxMemberID), Fence: 1 << 63, Result: logpb.Run_RESULT_RUNNING,
		StartedNs: -1, Period: period, MaxRunNs: -1, Process: long(core.MaxProcess), Attempt: 1 << 31,
	}
	key := &logpb.JobKey{Key: run.Key, Period: period, Result: run.Result, Attempts: 1 << 31, Revision: 1 << 63, WallS: -1, PeriodNs: -1}
	job := &logpb.Job{Scope: long(core.MaxScopeID), PeriodNs: -1, LastRun: run, Keys: []*logpb.JobKey{key}, Horizon: 1 << 63, Forgotten: 1 << 63}
	if n := jobBytes(job); n > jobGrowth {
		t.Errorf("a new job takes %d bytes", n)
	}
}

func TestProblemsOfJobs(t *testing.T) {
	s := oneHost(t)
	want := func(after time.Duration, problems ...string) {
		t.Helper()
		s.wall += after
		var got []string
		for _, p := range s.g.ListJobs().Problems(int64(s.wall)) {
			got = append(got, strings.TrimSpace(strings.Join([]string{p.Kind, p.Key, p.Schedule, p.Error}, " ")))
		}
		if !slices.Equal(got, problems) {
			t.Fatalf("the problems are %q, want %q", got, problems)
		}
	}
	s.begin("job", hour(1)+" period=1h")
	want(time.Hour)
	want(time.Second, "hung h1 1h")
	s.finish("job", "error=full")
	want(0, "failed h1 1h full")
	s.run("d1 schedule=24h period=24h")
	want(0, "failed h1 1h") // the other schedule does not hide it
	s.ok("complete-key job key=h1")
	want(90 * time.Minute)
	want(time.Minute, "overdue h1 1h")
	s.ok("forget-key job schedule=1h")
	s.begin("job", "v1 limit=1m")
	want(time.Minute + stopTime)
	want(time.Second, "hung v1")
	s.resign("job")
	want(0, "interrupted v1")
	want(failureShown + time.Second)
	want(12*time.Hour, "overdue d1 24h")
}
