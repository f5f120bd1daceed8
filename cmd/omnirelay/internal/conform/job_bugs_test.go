// These tests make thousands of TLS handshakes, which costs too much under the race detector.
//go:build !race

package conform_test

import (
	"slices"
	"testing"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

type jobBug struct {
	rule     conform.Rule
	scenario string
}

// jobBugs names, for each bug in the HTTP member's job, a scenario that finds it.
var jobBugs = map[string]jobBug{
	"never watches":            {conform.JobNext, "another process runs the job, and fails"},
	"changes its call id":      {conform.JobNext, "another process runs the job, and fails"},
	"campaigns while watching": {conform.JobNext, "another process completes the key"},
	"ignores stop":             {conform.JobNext, "another process completes the key"},
	"omits BeginRun":           {conform.JobCampaign, "the caller must campaign"},
	"ignores completed":        {conform.JobCampaign, "BeginRun finds the key completed"},
	"works at once":            {conform.JobLease, "a run precedes the first acknowledgement"},
	"renews by the long TTL":   {conform.JobLease, "a run gets a long lease"},
	"uses the TTL":             {conform.JobLease, "a run gets a long lease"},
	"trusts the take":          {conform.JobLease, "a run ends before its work starts"},
	"keeps a lost session":     {conform.JobLease, "a run ends before its work starts"},
	"takes under new ids":      {conform.JobRetry, "the reply to TakeRun is lost"},
	"omits its result":         {conform.JobResult, "the report of a success fails"},
	"reports once":             {conform.JobResult, "the report of a success fails"},
}

func TestEachBugOfAJobFailsItsScenario(t *testing.T) {
	t.Parallel()
	together(t, jobBugs, func(t *testing.T, bug string, want jobBug) {
		o := options(bug, string(want.rule))
		o.Jobs = true
		results := runVirtually(t, o, 0)
		if !slices.ContainsFunc(results, func(r conform.Result) bool { return jobBug{r.Rule, r.Scenario} == want && r.Verdict == conform.Broken }) {
			t.Errorf("the suite did not report %v: %+v", want, results)
		}
	})
}

// The HTTP member knows no try-lock, so it waits under every obstacle, and campaigns again after its work.
func TestAMemberThatWaitsBreaksTheRuleOfTryLocks(t *testing.T) {
	t.Parallel()
	o := options("correct")
	o.TryLocks = true
	for _, r := range runVirtually(t, o, 0)[1:] {
		if r.Rule != conform.TryLock || r.Verdict != conform.Broken {
			t.Errorf("%+v", r)
		}
	}
}
