package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var jobCodes = map[string]Code{core.JobOverdue: JobOverdue, core.JobHung: JobHung}

// jobTroubles explains the jobs that have failed, hang or are overdue.
func (a Advisor) jobTroubles(status *controlpb.ReadStatusResponse, now time.Time) (all []Trouble) {
	for _, p := range status.GetJobProblems() {
		t := cmp.Or(jobCodes[p.GetKind()], JobFailed).trouble(a.jobProblem(p, now), a.jobRemedy(p), p.GetScope())
		for _, c := range status.GetScopeCordons() {
			if c.GetScope() == p.GetScope() && p.GetKind() == core.JobOverdue && !a.ForPrograms {
				t.What += ", and cannot run because it is cordoned" + cordonReason(c)
				t.Todo = a.command("mesh", "scopes", "uncordon", shellword.Name(c.GetScope())) + " lets it run again"
			}
		}
		all = append(all, t)
	}
	if more := int(status.GetJobProblemCount()) - len(all); more > 0 {
		t := JobProblems.trouble(fmt.Sprintf("jobs have %d more problems", more), a.command("jobs", "list"))
		t.rated = []Series{{t.Code, t.Severity, "", more}}
		all = append(all, t)
	}
	return all
}

// JobProblems returns the problems of all jobs but the one that takes the cluster's backups, which has troubles of its own.
func (l *Look) JobProblems(jobs *registry.JobListing) []registry.JobProblem {
	return slices.DeleteFunc(jobs.Problems(time.Now().UnixNano()), func(p registry.JobProblem) bool { return l.isBackupJob(p.Scope) })
}

// WithoutBackupJob removes the findings about that job.
func (l *Look) WithoutBackupJob(found []*controlpb.Finding) []*controlpb.Finding {
	return slices.DeleteFunc(found, func(f *controlpb.Finding) bool { return l.isBackupJob(f.GetSubject()) })
}

func (l *Look) isBackupJob(scope string) bool {
	return scope == backupjob.Scope && l.backups.state.Latest != nil
}

// OverdueJobs finds which of the listed jobs are overdue. A failed or hung run hides that in their problems.
func OverdueJobs(jobs *registry.JobListing, listed []*controlpb.JobProblem) (found []*controlpb.Finding) {
	if len(listed) == 0 {
		return nil
	}
	for _, scope := range jobs.Overdue(time.Now().UnixNano()) {
		if scope <= listed[len(listed)-1].GetScope() { // they are the first by scope
			found = append(found, JobOverdue.finding(scope, "job "+scope+" is also overdue", ""))
		}
	}
	return found
}

// ranEarly is the state of the findings whose example is a key. The others have a schedule.
const ranEarly = "ran-early"

// BlockedJobs finds the jobs that a period in the future keeps from running, and those that skip a period because it ran early.
// At most limit of them have their own finding.
func BlockedJobs(jobs *registry.JobListing, limit int) (found []*controlpb.Finding) {
	now := time.Now().UnixNano()
	blocked := slices.CompactFunc(jobs.Blocked(now), func(a, b registry.BlockedJob) bool { return a.Scope == b.Scope })
	for _, b := range blocked[:min(len(blocked), limit)] {
		f := JobBlocked.finding(b.Scope, fmt.Sprintf("job %s (every %s) cannot run before %s, because that period has already been recorded",
			b.Scope, b.Schedule, clock(time.Unix(0, b.UntilWall))), "")
		f.Example = b.Schedule
		found = append(found, f)
	}
	early := slices.DeleteFunc(jobs.Early(now), func(e registry.EarlyRun) bool {
		_, has := slices.BinarySearchFunc(blocked, e.Scope, func(b registry.BlockedJob, scope string) int { return cmp.Compare(b.Scope, scope) })
		return has // forgetting the schedule ends both
	})
	for _, e := range early[:min(len(early), limit-len(found))] {
		f := JobBlocked.finding(e.Scope, fmt.Sprintf("job %s (every %s) skips the period %s, which was recorded as done before it began", e.Scope, e.Schedule, e.Key), "")
		f.State, f.Example = ranEarly, e.Key
		found = append(found, f)
	}
	if more := len(blocked) + len(early) - len(found); more > 0 {
		f := JobBlocked.finding("", fmt.Sprintf("periods in the future block %d more jobs", more), "")
		f.Count = uint32(more)
		found = append(found, f)
	}
	return found
}

func (a Advisor) blockedRemedy(f *controlpb.Finding) string {
	if f.GetState() == ranEarly {
		return "check the clocks; if the job's host was ahead, correct it, and let the period run again with " +
			a.command("jobs", "forget", "--scope", f.GetSubject(), shellword.Name(f.GetExample()))
	}
	return "check the clocks; if they were ahead and are right now, run " +
		a.command("jobs", "forget", "--scope", cmp.Or(f.GetSubject(), "SCOPE"), "--schedule", cmp.Or(f.GetExample(), "SCHEDULE"))
}

func (a Advisor) jobProblem(p *controlpb.JobProblem, now time.Time) string {
	job, when := "job "+p.GetScope(), a.when(p.GetSince().AsTime(), now)
	if p.GetSchedule() != "" {
		job += " (every " + p.GetSchedule() + ")"
	}
	during := ""
	if p.GetSchedule() == "" || a.ForPrograms { // the key of a period is another timestamp
		during = " while it ran " + p.GetKey()
	}
	switch p.GetKind() {
	case core.JobHung:
		if a.ForPrograms {
			return fmt.Sprintf("%s may be hung: %s has been running since %s", job, p.GetKey(), clock(p.GetSince().AsTime()))
		}
		return job + " may be hung: its run began " + when
	case core.JobOverdue:
		if p.GetKey() == "" {
			return job + " is overdue: it has no recorded success, although it ran " + when
		}
		return job + " is overdue: it last succeeded " + when
	case core.RunInterrupted:
		return job + " was interrupted " + when + during
	}
	what := job + " " + p.GetKind() + " " + when + during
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
	case p.GetKind() == core.JobOverdue && p.GetKey() == "":
		return "check why its runs fail or do not end; " + a.command("jobs", "keys", "--scope", p.GetScope()) + " shows them"
	case p.GetKind() == core.JobOverdue && p.GetSchedule() != "":
		return "check the timers that start it; if it was stopped for good, run " + a.command(append([]string{"jobs", "forget"}, of...)...)
	case p.GetKind() == core.JobOverdue:
		return "check the timers that start it; if it was stopped for good, run " + a.command("mesh", "scopes", "retire", shellword.Name(p.GetScope()))
	}
	// If the key has no attempts left, the next run says how to reset them.
	return "run the job again, or accept the result with " + a.command(slices.Concat([]string{"jobs", "done"}, of, []string{shellword.Name(p.GetKey())})...)
}
