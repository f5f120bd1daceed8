package explain

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// endText says why a leadership ended, and what became of its run.
func (e *explanation) endText(end ending) string {
	r := end.record
	run := core.DetailsOf(r).Run
	if e.lastRun != nil && e.lastRun.Fence == r.Fence { // the record lacks a late result, and any result before protocol 6
		run = outcomeOf(e.lastRun)
	}
	switch {
	case run.Result == "":
		return lossText(end)
	case r.Reason == core.ReasonResigned && run.Result != core.RunInterrupted: // it resigned only to report the result
		return "its " + runText(run)
	}
	return lossText(end) + "; its " + runText(run)
}

// howLastRunEnded describes a job's last run, unless that is in progress or was the previous leader's.
func (e *explanation) howLastRunEnded() string {
	run := e.lastRun
	r, _ := e.vacancy()
	if run == nil || run.Result == logpb.Run_RESULT_RUNNING || core.EventKind(r.GetKind()).EndsLeadership() && r.Fence == run.Fence {
		return ""
	}
	return fmt.Sprintf("The job last ran at %s, and that %s.", timeText(run.StartedNs), runText(outcomeOf(run)))
}

func outcomeOf(run *logpb.Run) core.RunDetails {
	return core.RunDetails{Key: run.Key, Result: registry.ResultName(run.Result), Error: run.Error}
}

func runText(run core.RunDetails) string {
	result := run.Result
	if result == core.RunInterrupted {
		result = "was interrupted"
	}
	if run.Error != "" {
		result += fmt.Sprintf(" (%q)", run.Error)
	}
	return fmt.Sprintf("run of %s %s", run.Key, result)
}
