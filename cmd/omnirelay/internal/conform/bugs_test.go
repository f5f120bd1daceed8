// These tests make thousands of TLS handshakes, which costs too much under the race detector.
//go:build !race

package conform_test

import (
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

func TestTheHTTPMemberPassesWithoutItsBugs(t *testing.T) {
	t.Parallel()
	together(t, map[string][]string{
		"correct": nil,
		// It stalls for longer than the first TTL, as it would on an overloaded machine.
		"stalls": {"keepalives", "failover", "send-time"},
	}, func(t *testing.T, member string, rules []string) {
		wantPassed(t, runVirtually(t, options(member, rules...), 0))
	})
}

// bugs names, for each bug of the HTTP member, the rule that it breaks.
var bugs = map[string]conform.Rule{
	"counts ticks":          conform.SteadyClock,
	"counts from arrival":   conform.SendTime,
	"uses the TTL":          conform.LeaseLength,
	"trusts a timer":        conform.CheckFirst,
	"keeps a taken scope":   conform.CheckFirst,
	"revives its lease":     conform.FinalExpiry,
	"omits replaces":        conform.FinalExpiry,
	"applies old views":     conform.ViewOrder,
	"ignores gaps":          conform.ViewOrder,
	"resigns early":         conform.StopFirst,
	"forgets resignations":  conform.StopFirst,
	"retries keepalives":    conform.Keepalives,
	"renews rarely":         conform.Keepalives,
	"keeps its first fence": conform.FencingToken,
	"truncates fences":      conform.FencingToken,
	"ignores handovers":     conform.Handover,
	"keeps to one node":     conform.Failover,
	"ignores session-ended": conform.SessionEnd,
	"changes request ids":   conform.RequestID,
	"reads its files once":  conform.Renewal,
	"reads its CA once":     conform.Renewal,
	"exits when rejected":   conform.Renewal,
	"needs whole files":     conform.Renewal,
}

func TestEachBugIsReportedUnderItsRule(t *testing.T) {
	t.Parallel()
	together(t, bugs, func(t *testing.T, bug string, rule conform.Rule) {
		wantBroken(t, rule, runVirtually(t, options(bug, string(rule)), 0))
	})
}

// With slow answers, the lease expires while the suite still waits for the member to stop.
func TestAnExpiredLeaseDoesNotHideAnIgnoredSessionEnd(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{45 * time.Millisecond, 300 * time.Millisecond} {
		wantBroken(t, conform.SessionEnd, runVirtually(t, options("ignores session-ended", "session-end"), lag))
		wantPassed(t, runVirtually(t, options("correct", "session-end"), lag))
	}
}

func wantBroken(t *testing.T, rule conform.Rule, results []conform.Result) {
	t.Helper()
	if !slices.ContainsFunc(results, func(r conform.Result) bool {
		return r.Rule == rule && (r.Verdict == conform.Broken || r.Verdict == conform.Skipped)
	}) {
		t.Errorf("the suite did not report %s: %+v", rule, results)
	}
}

func TestEveryRuleHasABugAndIsInTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/build/members.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, found := range regexp.MustCompile("(?m)^\\d+\\. `([a-z-]+)`").FindAllSubmatch(manual, -1) {
		documented = append(documented, string(found[1]))
	}
	if !slices.Equal(documented, conform.RuleNames()) {
		t.Errorf("the manual has the rules %q, but the suite has %q", documented, conform.RuleNames())
	}
	broken := map[conform.Rule]bool{conform.TryLock: true} // see TestAMemberThatWaitsBreaksTheRuleOfTryLocks
	for _, rule := range bugs {
		broken[rule] = true
	}
	for _, bug := range jobBugs {
		broken[bug.rule] = true
	}
	if len(broken) != len(conform.RuleNames()) {
		t.Errorf("the bugs break only %v", broken)
	}
}
