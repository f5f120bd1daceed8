package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
)

func (s *State) hasJob(scope string) bool {
	return slices.ContainsFunc(s.Jobs, func(j *logpb.Job) bool { return j.Scope == scope })
}

// undisturbedRuns is the protocol version from which neither rebalancing nor fast failover ends the run of a job.
const undisturbedRuns = 5

// runProtects reports whether the run of a job keeps a scope with its leader.
func (s *State) runProtects(scope string) bool {
	return s.RulesVersion >= undisturbedRuns && slices.ContainsFunc(s.Jobs, func(j *logpb.Job) bool {
		return j.Scope == scope && j.LastRun.GetResult() == logpb.Run_RESULT_RUNNING
	})
}
