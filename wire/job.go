package wire

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// BeginRunCommand converts a request to begin a run of a job into a log command.
func BeginRunCommand(r *controlpb.BeginRunRequest) (*logpb.Command, error) {
	c, err := ofSession(r)
	b, workErr := WorkOf(r)
	maxRun, maxRunErr := durationOf("maxRunTime", r.GetMaxRunTime(), 0)
	overdueAfter, overdueErr := durationOf("overdueAfter", r.GetOverdueAfter(), 0)
	b.Session, b.Fence, b.MaxRunNs, b.OverdueAfterNs = r.GetSession(), r.GetFenceToken(), int64(maxRun), int64(overdueAfter)
	c.Kind = &logpb.Command_BeginRun{BeginRun: b}
	return c, cmp.Or(err, checkPositive("fenceToken", r.GetFenceToken()), workErr, maxRunErr, overdueErr)
}

// addOutcomes adds the results of runs to a resignation, and their leaderships to those that it releases.
func addOutcomes(resign *logpb.Resign, finished []*controlpb.RunOutcome) error {
	if len(finished) > core.MaxResigns {
		return core.Invalid("finished", "has %d entries, at most %d are allowed", len(finished), core.MaxResigns)
	}
	for i, o := range finished {
		if err := checkPositive("fenceToken", o.GetFenceToken()); err != nil {
			return inList("finished", i, err)
		}
		resign.Finished = append(resign.Finished, &logpb.RunOutcome{Scope: o.GetScope(), Fence: o.GetFenceToken(), Succeeded: o.GetSucceeded(), Error: o.GetError(), Unstarted: o.GetUnstarted()})
		if !slices.ContainsFunc(resign.GivenUp, func(l *logpb.Leadership) bool { return l.Scope == o.GetScope() && l.Fence == o.GetFenceToken() }) {
			resign.GivenUp = append(resign.GivenUp, &logpb.Leadership{Scope: o.GetScope(), Fence: o.GetFenceToken()})
		}
	}
	return nil
}

func outcomesProto(finished []*logpb.RunOutcome) (all []*controlpb.RunOutcome) {
	for _, o := range finished {
		all = append(all, &controlpb.RunOutcome{Scope: o.GetScope(), FenceToken: o.GetFence(), Succeeded: o.GetSucceeded(), Error: o.GetError(), Unstarted: o.GetUnstarted()})
	}
	return all
}

// JobProto converts the history of a job for the public API.
func JobProto(j registry.JobStatus) *controlpb.Job {
	p := &controlpb.Job{Scope: j.Scope, LastRun: JobRunProto(j.LastRun), LastSuccess: JobRunProto(j.LastSuccess), CompletedKeys: slices.Clone(j.Completed)}
	p.ForgottenKeys = j.Forgotten
	if j.Period > 0 {
		p.Period = durationpb.New(j.Period)
	}
	if j.OverdueAfter > 0 {
		p.OverdueAfter = durationpb.New(j.OverdueAfter)
	}
	return p
}

// JobRunProto converts a run, which may be nil, for the public API.
func JobRunProto(r *logpb.Run) *controlpb.JobRun {
	if r == nil {
		return nil
	}
	result := registry.ResultName(r.Result)
	p := &controlpb.JobRun{Key: r.Key, MemberId: r.MemberId, FenceToken: r.Fence, Result: result, StartedAt: timestamp(wallTime(r.StartedNs)), Error: r.Error}
	p.Schedule, p.Process, p.Attempt = r.Period.GetSchedule(), r.Process, r.Attempt
	if result != core.RunRunning {
		p.Duration = durationpb.New(time.Duration(r.DurationNs))
	}
	return p
}

// endedRun returns the run that a record with these details ends, or nil.
func endedRun(r *core.Record, d core.Details) *controlpb.JobRun {
	run := d.Run
	if run.Result == "" {
		return nil
	}
	return &controlpb.JobRun{
		Key: run.Key, Schedule: run.Schedule, Attempt: run.Attempt, MemberId: r.MemberId, Process: d.Process, FenceToken: r.Fence, Result: run.Result,
		StartedAt: timestamp(wallTime(run.StartedNs)), Duration: durationpb.New(time.Duration(max(0, r.WallNs-run.StartedNs))), Error: run.Error,
	}
}

// JobProblemsProto converts the problems of jobs for the public API.
func JobProblemsProto(problems []registry.JobProblem) (all []*controlpb.JobProblem) {
	for _, p := range problems {
		all = append(all, &controlpb.JobProblem{
			Scope: p.Scope, Kind: p.Kind, Key: p.Key, Schedule: p.Schedule, Since: timestamp(wallTime(p.SinceWall)), Error: p.Error,
		})
	}
	return all
}
