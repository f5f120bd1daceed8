package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
)

// jobPeriod is how often the key of a simulated job changes.
const jobPeriod = 3 * sec

var errJobFailed = errors.New("the work failed")

// jobRun is one attempt of an application to run a key.
type jobRun struct {
	key       string
	succeeded bool
}

func jobs() Scenario {
	s := baseline("jobs", "members run each key of a job once, while they crash, lose their leases or are evicted, and replicas restart from snapshots")
	s.Duration, s.Scopes, s.SnapshotEntries = Duration(40*sec), 4, 20
	s.Workload = Workload{
		RunEvery: Duration(500 * ms), FinishMax: Duration(2 * sec), EvictEvery: Duration(2 * sec), RetireEvery: Duration(15 * sec),
		EffectEvery: Duration(700 * ms), ReadEvery: Duration(sec),
	}
	s.Faults = []FaultRate{
		fault("all-crash", 12*sec, 0, 0),
		fault("member-crash", 8*sec, 500*ms, 3*sec),
		fault("isolate-member", 6*sec, sec, 4*sec),
		fault("isolate-registrar", 10*sec, 500*ms, 2*sec),
	}
	s.vary = func(s *Scenario, rng *rand.Rand) { s.Faults = chosen(s.Faults, rng) }
	return s
}

// beginRun asks the registry whether the current or the previous key of a scope that the member leads has to run.
func (a *app) beginRun(now core.Time) {
	m, w := a.m, a.m.w
	held := m.core.Held(now)
	if len(held) == 0 {
		return
	}
	t := held[w.workload.rng.IntN(len(held))].Token
	scope := w.checks.reference.scopes[t.Scope]
	if a.runs[t.Fence] != nil || scope == nil {
		return
	}
	// Retiring a scope and losing the log both erase the history of a job, so keys differ afterwards.
	run := &jobRun{key: fmt.Sprintf("%d.%d.%d", scope.since, w.relocatedAt, w.Now/int64(jobPeriod)-w.workload.rng.Int64N(2))}
	a.runs[t.Fence] = run
	begin, life := &logpb.BeginRun{Session: uint64(t.Session), Scope: t.Scope, Fence: t.Fence, Key: run.key}, m.Incarnation
	begin.PeriodNs = int64(jobPeriod)
	w.workload.submit(&logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: begin}}, 0).then = func(r *core.Result) {
		next := func() { a.giveUp(t) }
		switch {
		case r.Code != "":
		case r.Completed:
			w.probe("job skipped")
			w.checks.runOnce.Skipped(w.Now, t.Scope, run.key)
		default:
			w.tracef(t.Scope, "%s may run key %s of %s under fence %d", m.member, run.key, t.Scope, t.Fence)
			w.checks.runOnce.Allowed(w.Now, t.Scope, run.key, t.Fence)
			next = func() { a.finishRun(t, run) }
		}
		if m.Incarnation == life {
			a.after(w.scenario.Workload.FinishMax.D(), next)
		}
	}
}

// finishRun reports the result of a run, even if its leadership has ended. One run in four fails.
func (a *app) finishRun(t core.Token, run *jobRun) {
	w, failure := a.m.w, errJobFailed
	if run.succeeded = w.workload.rng.IntN(4) > 0; run.succeeded {
		failure = nil
		w.checks.runOnce.Succeeded(w.Now, t.Scope, run.key)
	}
	w.tracef(t.Scope, "%s reports key %s of %s under fence %d: succeeded %v", a.m.processName(), run.key, t.Scope, t.Fence, run.succeeded)
	a.m.core.Finish(t.Scope, t.Fence, failure)
}

// runAnswered handles the registry's answer to the result of a run.
func (a *app) runAnswered(c *lease.MemberChange) {
	w, run := a.m.w, a.runs[c.Token.Fence]
	switch {
	case c.Reason != "":
		w.probe("job result too late")
	case run.succeeded:
		w.probe("job completed")
		w.checks.runOnce.Recorded(w.Now, c.Token.Scope, run.key, c.Token.Fence)
	}
}

// mixJobs is the feature "jobs" of the default scenario.
func mixJobs(m *mix) { m.Workload.RunEvery = m.between(400*ms, 2*sec) }

func invalidOfJobs() []invalidCommand {
	finish := func(o *logpb.RunOutcome) *logpb.Resign {
		return &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "a", Fence: 1}}, Finished: []*logpb.RunOutcome{o}}
	}
	return []invalidCommand{
		{"key", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1}},
		{"period", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1, Key: "a", PeriodNs: 1}},
		{"period", &logpb.AnnouncePeriod{Scope: "a", Key: "a"}},
		{"key", &logpb.EditJob{Scope: "a", Complete: true}},
		{"finished", finish(&logpb.RunOutcome{Scope: "a", Fence: 1, Succeeded: true, Error: "both"})},
		{"error", finish(&logpb.RunOutcome{Scope: "a", Fence: 1, Error: "two\nlines"})},
	}
}
