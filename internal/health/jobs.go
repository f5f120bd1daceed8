package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// jobTroubles explains the jobs that have failed, hang or are overdue.
func (a Advisor) jobTroubles(status *controlpb.ReadStatusResponse) (all []Trouble) {
	for _, p := range status.GetJobProblems() {
		all = append(all, Trouble{jobProblem(p), a.jobRemedy(p)})
	}
	if more := int(status.GetJobProblemCount()) - len(all); more > 0 {
		all = append(all, Trouble{fmt.Sprintf("jobs have %d more problems", more), a.command("mesh", "jobs", "list")})
	}
	return all
}

func jobProblem(p *controlpb.JobProblem) string {
	job, since := "job "+p.GetScope(), clock(p.GetSince().AsTime())
	if p.GetSchedule() != "" {
		job += " (every " + p.GetSchedule() + ")"
	}
	switch p.GetKind() {
	case core.JobHung:
		return fmt.Sprintf("%s may be hung: %s has been running since %s", job, p.GetKey(), since)
	case core.JobOverdue:
		return fmt.Sprintf("%s is overdue: it last succeeded at %s", job, since)
	case core.RunInterrupted:
		return fmt.Sprintf("%s was interrupted at %s while it ran %s", job, since, p.GetKey())
	}
	what := fmt.Sprintf("%s %s at %s while it ran %s", job, p.GetKind(), since, p.GetKey())
	if p.GetError() != "" {
		what += ": " + p.GetError()
	}
	return what
}

func (a Advisor) jobRemedy(p *controlpb.JobProblem) string {
	of := []string{"--scope", p.GetScope()}
	if p.GetSchedule() != "" {
		of = append(of, "--schedule", p.GetSchedule())
	}
	switch {
	case p.GetKind() == core.JobHung:
		return "check its host; " + a.command("mesh", "leaders", "evict", "--scope", p.GetScope()) + " ends the run"
	case p.GetKind() == core.JobOverdue && p.GetSchedule() != "":
		return "check the timers that start it; if it was stopped for good, run " + a.command(append([]string{"mesh", "jobs", "forget"}, of...)...)
	case p.GetKind() == core.JobOverdue:
		return "check the timers that start it; if it was stopped for good, run " + a.command("mesh", "scopes", "retire", p.GetScope())
	}
	if strings.HasPrefix(p.GetKey(), "-") { // it must not be read as a flag
		of = append(of, "--")
	}
	edit := func(verb string) string {
		return a.command(slices.Concat([]string{"mesh", "jobs", verb}, of, []string{p.GetKey()})...)
	}
	return "run the job again, after " + edit("forget") + " if it has no attempts left; or accept the result with " + edit("done")
}
