package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The audit trail is the history of runs: the record that ends a leadership also describes its run. A result that arrives
// later gets a second record with the same fence.

// TracesRuns reports whether the records describe the runs of jobs, which they do from protocol 6 on.
func (g *Registry) TracesRuns() bool { return g.follows(tracedRuns) }

// endingRun describes the run, if any, of a leadership that is ending.
func (g *Registry) endingRun(sc *scope) core.RunDetails {
	run := g.jobs.get(sc.Spec.Id).GetLastRun()
	if run == nil || run.Fence != sc.Fence || !g.follows(tracedRuns) {
		return core.RunDetails{}
	}
	return traceOf(run)
}

// recordLateResult records the result of a scope's last run, unless the record of a resignation is about to.
func (g *Registry) recordLateResult(s *session, scope string) {
	run := g.jobs.get(scope).LastRun
	if sc := s.leads[scope]; sc != nil && sc.Fence == run.Fence || !g.follows(tracedRuns) {
		return
	}
	g.keep(&core.Record{
		Kind: uint32(core.EventJobChanged), Scope: scope, MemberId: run.MemberId, Fence: run.Fence, Reason: core.ReasonLateResult,
		Subject: core.Details{Process: run.Process, Run: traceOf(run)}.String(),
	})
}

func traceOf(run *logpb.Run) core.RunDetails {
	d := core.RunDetails{
		Key: run.Key, Schedule: run.Period.GetSchedule(), Attempt: run.Attempt, StartedNs: run.StartedNs, Result: ResultName(run.Result), Error: run.Error,
	}
	if d.Result == core.RunRunning {
		d.Result = core.RunInterrupted
	}
	return d
}
