package transition

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

var resultNames = map[logpb.Run_Result]string{
	logpb.Run_RESULT_UNSPECIFIED: core.RunWaiting, running: core.RunRunning, succeeded: core.RunSucceeded,
	logpb.Run_RESULT_FAILED: core.RunFailed, logpb.Run_RESULT_INTERRUPTED: core.RunInterrupted,
}

const day = 24 * time.Hour

func (q queries) jobs() {
	a, listing := q.After, q.g.ListJobs()
	q.answer("the number of jobs", listing.Len(), len(a.Jobs))
	if len(a.Jobs) == 0 {
		return
	}
	jobs := slices.SortedFunc(slices.Values(a.Jobs), func(x, y *logpb.Job) int { return strings.Compare(x.Scope, y.Scope) })
	var scopes []string
	for _, j := range jobs {
		scopes = append(scopes, j.Scope)
		q.job(j)
	}
	q.answer("the jobs after the first", listing.Scopes(scopes[0], 2), first(2, scopes[1:]))
	q.steadiest(listing)

	// The questions are asked at several times, because no run is long enough to make a job hang for a day.
	ahead := []time.Duration{0, 5 * time.Second, 62 * time.Second, day + time.Minute}
	wall := q.WallNs + int64(ahead[a.Revision/8%uint64(len(ahead))])
	var problems []registry.JobProblem
	for _, j := range jobs {
		own := problemsOf(j, wall)
		q.answer("the number of problems of "+j.Scope, len(q.g.JobHistory(j.Scope).Problems(wall, nil)), len(own))
		problems = append(problems, own...)
	}
	got := listing.Problems(wall)
	slices.SortStableFunc(got, func(x, y registry.JobProblem) int { // the order of one job's schedules is not promised
		return cmp.Or(strings.Compare(x.Scope, y.Scope), strings.Compare(x.Schedule, y.Schedule))
	})
	q.answer("Problems", got, problems)
	q.answer("Overdue", slices.Sorted(slices.Values(listing.Overdue(wall))), overdueOf(jobs, wall))
	q.blocked(listing, jobs, max(2*q.WallNs-wall, 0)) // as far behind
}

// overdueOf returns the scopes of the jobs that have an overdue schedule, whatever other problem it has.
func overdueOf(jobs []*logpb.Job, wall int64) (scopes []string) {
	for _, j := range jobs {
		for schedule, keys := range keysBySchedule(j) {
			if overdue(j, schedule, keys, wall).Kind != "" {
				scopes = append(scopes, j.Scope)
				break
			}
		}
	}
	return scopes
}

// blocked checks the schedules in which a later period would supersede even the one that starts a minute after the reader's time.
func (q queries) blocked(listing *registry.JobListing, jobs []*logpb.Job, wall int64) {
	reader, soon := &Step{Before: q.After, WallNs: wall}, wall/int64(time.Second)+aheadSeconds
	var want []registry.BlockedJob
	for _, j := range jobs {
		bySchedule := keysBySchedule(j)
		for _, schedule := range core.SortedKeys(bySchedule) {
			var latest int64
			for _, k := range bySchedule[schedule] {
				if start := k.Period.GetStartS(); start-k.WallS <= aheadSeconds {
					latest = max(latest, start)
				}
			}
			if schedule != "" && latest > soon && reader.superseded(j, &logpb.Period{Schedule: schedule, StartS: soon}) {
				want = append(want, registry.BlockedJob{Scope: j.Scope, Schedule: schedule, UntilWall: latest * int64(time.Second)})
			}
		}
	}
	got := listing.Blocked(wall)
	slices.SortFunc(got, func(x, y registry.BlockedJob) int {
		return cmp.Or(strings.Compare(x.Scope, y.Scope), strings.Compare(x.Schedule, y.Schedule))
	})
	q.answer("Blocked", got, want)
}

func keysBySchedule(j *logpb.Job) map[string][]*logpb.JobKey {
	bySchedule := map[string][]*logpb.JobKey{"": nil}
	for _, k := range j.Keys {
		bySchedule[k.Period.GetSchedule()] = append(bySchedule[k.Period.GetSchedule()], k)
	}
	return bySchedule
}

func recurring(j *logpb.Job) bool {
	return j.PeriodNs > 0 || j.EarlierSuccess != nil || len(keysOf(j)) > 1
}

func (q queries) job(j *logpb.Job) {
	var done, all, latest []string
	for _, k := range keysOf(j) {
		if all = append(all, k.Key+resultNames[k.Result]); k.Result == succeeded {
			done = append(done, k.Key)
		}
	}
	s, known := q.g.Job(j.Scope)
	q.answer("Job "+j.Scope,
		[]any{known, s.Scope, int64(s.Period), s.LastRun == j.LastRun, s.LastSuccess == lastSuccess(j), s.Completed, s.Recurring, s.Forgotten},
		[]any{true, j.Scope, j.PeriodNs, true, true, done, recurring(j), j.Forgotten})
	q.answer("LastResult of "+j.Scope, s.LastResult(), resultNames[j.LastRun.GetResult()])
	h := q.g.JobHistory(j.Scope)
	for _, k := range h.Keys(3) {
		latest = append(latest, k.Key+resultNames[k.Result])
	}
	q.answer("the history of "+j.Scope, []any{latest, h.Forgotten(), h.Running() != nil},
		[]any{all[max(0, len(all)-3):], j.Forgotten, j.LastRun.GetResult() == running})
}

// steadiest checks the choice of jobs for the metrics: only jobs that have run, each once, and the recurring ones first.
func (q queries) steadiest(listing *registry.JobListing) {
	const n = 2
	var got, want []bool
	for _, kind := range []bool{true, false} {
		for _, j := range q.After.Jobs {
			if j.LastRun != nil && recurring(j) == kind && len(want) < n {
				want = append(want, kind)
			}
		}
	}
	for _, s := range slices.CompactFunc(listing.Steadiest(n), func(x, y registry.JobStatus) bool { return x.Scope == y.Scope }) {
		got = append(got, s.Recurring)
	}
	q.answer("Steadiest", got, want)
}

// problemsOf follows the table of problems in docs/build/jobs.md.
func problemsOf(j *logpb.Job, wall int64) (all []registry.JobProblem) {
	bySchedule := keysBySchedule(j)
	for _, schedule := range core.SortedKeys(bySchedule) {
		keys := bySchedule[schedule]
		if p := cmp.Or(hung(j, schedule, wall), failed(j, keys, wall), overdue(j, schedule, keys, wall)); p.Kind != "" {
			p.Scope, p.Schedule = j.Scope, schedule
			all = append(all, p)
		}
	}
	return all
}

func hung(j *logpb.Job, schedule string, wall int64) (p registry.JobProblem) {
	run, limit := j.LastRun, cmp.Or(j.PeriodNs, int64(day))
	if run.GetMaxRunNs() > 0 {
		limit = run.MaxRunNs + int64(time.Minute)
	}
	if run.GetResult() == running && run.Period.GetSchedule() == schedule && wall-run.StartedNs > limit {
		p = registry.JobProblem{Kind: core.JobHung, Key: run.Key, SinceWall: run.StartedNs}
	}
	return p
}

func failed(j *logpb.Job, keys []*logpb.JobKey, wall int64) (p registry.JobProblem) {
	for _, k := range keys {
		at := k.WallS * int64(time.Second)
		switch {
		case k.Result == logpb.Run_RESULT_UNSPECIFIED:
		case k.Result == running || k.Result == succeeded || k.Period == nil && wall-at > int64(day):
			p = registry.JobProblem{}
		default:
			p = registry.JobProblem{Kind: resultNames[k.Result], Key: k.Key, SinceWall: at}
			run := j.LastRun
			if run.GetUnstarted() {
				run = cmp.Or(j.EarlierRun, j.EarlierSuccess, run)
			}
			if run.GetKey() == k.Key && run.GetPeriod().GetSchedule() == k.Period.GetSchedule() {
				p.Error = run.Error
			}
		}
	}
	return p
}

func overdue(j *logpb.Job, schedule string, keys []*logpb.JobKey, wall int64) (p registry.JobProblem) {
	var period, allowed int64
	for _, k := range keys {
		if k.PeriodNs+k.OverdueAfterNs > 0 {
			period, allowed = k.PeriodNs, k.OverdueAfterNs
		}
		if at := (k.WallS + 1) * int64(time.Second); (k.Result != logpb.Run_RESULT_UNSPECIFIED || k.FirstUnstarted) && p.Key == "" && (p.Kind == "" || at < p.SinceWall) {
			p = registry.JobProblem{Kind: core.JobOverdue, SinceWall: at}
		}
		if k.Result == succeeded {
			p = registry.JobProblem{Kind: core.JobOverdue, Key: k.Key, SinceWall: (k.WallS + 1) * int64(time.Second)}
		}
	}
	if run := lastSuccess(j); run != nil && len(j.Keys) == 0 {
		p, period = registry.JobProblem{Kind: core.JobOverdue, Key: run.Key, SinceWall: run.StartedNs + run.DurationNs}, j.PeriodNs
	}
	unscheduled := schedule == "" && (j.PeriodNs+j.OverdueAfterNs == 0 || j.LastRun.GetPeriod() != nil)
	inTime := period == 0 || (wall-p.SinceWall)/3*2 <= period
	if allowed > 0 {
		inTime = wall-p.SinceWall <= allowed
	}
	if unscheduled || inTime {
		return registry.JobProblem{}
	}
	return p
}

// retirements checks what a caller that waits for a job is told about the scopes that this step has removed.
func (q queries) retirements() {
	for _, r := range q.Outcome.Records {
		if core.EventKind(r.Kind) != core.EventScopeRetired || len(q.Outcome.Records) > len(q.After.History) {
			continue
		}
		q.answer("RetiredSince of "+r.Scope, []bool{q.g.RetiredSince(r.Scope, q.Before.Revision), q.g.RetiredSince(r.Scope, q.After.Revision)},
			[]bool{q.recordFor(r.Scope, core.ReasonScopeRetired) != nil, false})
	}
}
