package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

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
	begun     *logpb.BeginRun // nil until the registry has allowed the run
	succeeded bool
	givenBack bool
	// followed means that nothing may erase the key or stand in for it, so that check.RunOnce can follow it to its end.
	followed bool
	// relocatedAt is the latest jump before the run. A later one may lose the beginning of the key's next run.
	relocatedAt uint64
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

// anyPeriod returns the current or a recent period of one of two schedules, whose keys can be equal. Sometimes the caller's
// clock is far ahead.
func (l *workload) anyPeriod() (key string, period *logpb.Period, length time.Duration) {
	length = pick(l.rng, jobPeriod/2, jobPeriod/2, 2*jobPeriod)
	wall := pick(l.rng, 0, 0, 0, 0, 0, -length, -length, -3*length, time.Minute, time.Hour)
	if g := l.anyRegistry(); g != nil {
		wall += time.Duration(g.History().Last().GetWallNs())
	}
	start := max(wall, 0).Truncate(length)
	return start.String(), &logpb.Period{Schedule: length.String(), StartS: int64(start / sec), StartNs: uint32(start % sec)}, length
}

// anyWork returns the next piece of work for a scope: a key that is followed to its end, a period, or one of a few named keys
// that operators edit.
func (l *workload) anyWork(id string) (work *logpb.BeginRun, followed bool) {
	w := l.w
	work = &logpb.BeginRun{Scope: id}
	switch kind := l.rng.IntN(4); {
	case kind == 0 || !w.scenario.Workload.JobOptions:
		// Retiring a scope and losing the log both erase the history of a job, so keys differ afterwards.
		work.Key = fmt.Sprintf("%d.%d.%d", l.retirements[id], w.relocatedAt, w.Now/int64(jobPeriod)-l.rng.Int64N(2))
		work.PeriodNs = int64(jobPeriod)
		return work, w.scenario.Limits.JobBytes+w.scenario.Limits.JobKeys == 0
	case kind == 1:
		work.Key = editedKey(l.rng)
	default:
		var length time.Duration
		work.Key, work.Period, length = l.anyPeriod()
		work.PeriodNs = int64(length)
	}
	work.MaxAttempts, work.MaxRunNs = pick[uint32](l.rng, 0, 0, 1, 2), int64(pick(l.rng, 0, sec))
	work.OverdueAfterNs = work.MaxRunNs * 3
	work.Since = pick(l.rng, 0, w.checks.reference.revision, 1+l.rng.Uint64N(w.checks.reference.revision+1))
	return work, false
}

func editedKey(rng *rand.Rand) string { return fmt.Sprint("v", rng.IntN(12)) }

// beginRun asks the registry whether a key of a scope that the member leads has to run.
func (a *app) beginRun(now core.Time) {
	m, w := a.m, a.m.w
	held := m.core.Held(now)
	if len(held) == 0 {
		return
	}
	t := held[w.workload.rng.IntN(w.workload.rng.IntN(len(held))+1)].Token // the first scopes get long histories
	if w.checks.reference.scopes[t.Scope] == nil || a.runs[t.Fence] != nil && !w.scenario.Workload.JobOptions {
		return
	}
	begin, followed := w.workload.anyWork(t.Scope)
	begin.Session, begin.Fence = uint64(t.Session), t.Fence
	command := &logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: begin}}
	if first := a.runs[t.Fence]; first != nil {
		if first.begun != nil { // it repeats its request, or wrongly begins a second key
			w.workload.order(pick(w.workload.rng, command, commandOf(first.begun)))
		}
		return
	}
	run, life := &jobRun{key: begin.Key, followed: followed, relocatedAt: w.relocatedAt}, m.Incarnation
	a.runs[t.Fence] = run
	w.workload.submit(command, 0).then = func(r *core.Result) {
		next := func() { a.giveUp(t) }
		switch {
		case r.Code != "":
		case r.Completed:
			w.probe("job skipped")
			w.probe("job key " + cmp.Or(r.Verdict, core.KeyCompleted))
			if run.followed {
				w.checks.runOnce.Skipped(w.Now, t.Scope, run.key)
			}
		default:
			w.tracef(t.Scope, "%s may run key %s of %s under fence %d", m.member, run.key, t.Scope, t.Fence)
			if run.followed {
				w.checks.runOnce.Allowed(w.Now, t.Scope, run.key, t.Fence)
			}
			run.begun, next = begin, func() { a.finishRun(t, run) }
		}
		if m.Incarnation == life {
			a.after(w.scenario.Workload.FinishMax.D(), next)
		}
	}
}

// touchJob announces a period as a caller that waits, or edits a key as an operator.
func (l *workload) touchJob() {
	names := l.w.checks.reference.names
	if len(names) == 0 {
		return
	}
	scope := names[l.rng.IntN(l.rng.IntN(len(names))+1)]
	key, period, _ := l.anyPeriod()
	edit := &logpb.EditJob{Scope: scope, Key: key, Period: period, Complete: l.rng.IntN(2) == 0}
	switch l.rng.IntN(8) {
	case 0, 1, 2:
		l.order(commandOf(&logpb.AnnouncePeriod{Scope: scope, Key: key, Period: period}))
		return
	case 3, 4:
		edit.Key, edit.Period = editedKey(l.rng), nil
	case 5:
		edit.Period = nil
	case 6:
		if !edit.Complete {
			edit.Key = ""
		}
	}
	l.order(commandOf(edit))
}

// finishRun reports the result of a run, even if its leadership has ended. One run in four fails.
func (a *app) finishRun(t core.Token, run *jobRun) {
	w, failure := a.m.w, errJobFailed
	if run.succeeded = w.workload.rng.IntN(4) > 0; run.succeeded {
		failure = nil
	}
	if run.succeeded && run.followed {
		w.checks.runOnce.Succeeded(w.Now, t.Scope, run.key)
	}
	w.tracef(t.Scope, "%s reports key %s of %s under fence %d: succeeded %v", a.m.processName(), run.key, t.Scope, t.Fence, run.succeeded)
	a.mayLapse(t)
	a.m.core.Finish(t.Scope, t.Fence, failure)
}

// runAnswered handles the registry's answer to the result of a run.
func (a *app) runAnswered(c *lease.MemberChange) {
	w, run := a.m.w, a.runs[c.Token.Fence]
	switch {
	case c.Reason != "":
		w.probe("job result too late")
	case run.givenBack:
		w.checkGivenBack(c.Token)
	case run.succeeded && run.followed && run.relocatedAt == w.relocatedAt:
		w.probe("job completed")
		w.checks.runOnce.Recorded(w.Now, c.Token.Scope, run.key, c.Token.Fence)
	}
}

// mixJobs is the feature "jobs" of the default scenario.
func mixJobs(m *mix) {
	m.Workload.RunEvery, m.Workload.JobOptions = m.between(150*ms, 1500*ms), m.chance(85)
	m.Workload.FinishMax = max(m.Workload.FinishMax, m.maybe(200*ms, 2*sec))
}

// mixJobLimits makes histories overflow.
func mixJobLimits(m *mix) {
	if m.Workload.RunEvery > 0 {
		m.Limits.JobKeys, m.Limits.JobBytes = pick(m.rng, 0, 8, 8), pick(m.rng, 0, 2600, 3500)
		m.Workload.RunEvery = m.between(100*ms, 300*ms)
	}
}

func invalidOfJobs() []invalidCommand {
	finish := func(o *logpb.RunOutcome) *logpb.Resign {
		return &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "a", Fence: 1}}, Finished: []*logpb.RunOutcome{o}}
	}
	return []invalidCommand{
		{"key", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1}},
		{"period", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1, Key: "a", PeriodNs: 1}},
		{"overdueAfter", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1, Key: "a", OverdueAfterNs: 1}},
		{"maxRunTime", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1, Key: "a", MaxRunNs: -1}},
		{"schedule", &logpb.BeginRun{Session: 1, Scope: "a", Fence: 1, Key: "a", Period: &logpb.Period{}}},
		{"period", &logpb.AnnouncePeriod{Scope: "a", Key: "a"}},
		{"key", &logpb.EditJob{Scope: "a", Complete: true}},
		{"finished", finish(&logpb.RunOutcome{Scope: "a", Fence: 1, Succeeded: true, Error: "both"})},
		{"error", finish(&logpb.RunOutcome{Scope: "a", Fence: 1, Error: "two\nlines"})},
	}
}
