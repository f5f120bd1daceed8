package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

func TestConformNamesTheBrokenRules(t *testing.T) {
	passed, undecided := conform.Result{Rule: conform.SendTime}, conform.Result{Rule: conform.Handover, Verdict: conform.Undecided}
	broken := conform.Result{Rule: conform.Failover, Verdict: conform.Broken}
	var out strings.Builder
	if err := summarizeScenarios(&out, []conform.Result{passed}); err != nil || !strings.Contains(out.String(), "passed 1 of 1") {
		t.Errorf("a passed scenario gives %q and %v", &out, err)
	}
	err := summarizeScenarios(&out, []conform.Result{passed, broken, undecided, broken})
	if err == nil || errors.As(err, new(*exitCode)) || !strings.HasSuffix(err.Error(), "members.md: failover") {
		t.Errorf("a broken rule gives %v", err)
	}
	for _, other := range []conform.Result{passed, broken} {
		err := summarizeScenarios(&out, []conform.Result{other, undecided})
		if err == nil || !strings.Contains(err.Error(), "not fully tested: handover;") {
			t.Errorf("a scenario without a verdict gives %v", err)
		}
	}
}

func TestConformHasNoVerdictOnAMissingProgram(t *testing.T) {
	var out, errs strings.Builder
	code := run([]string{"conform", "--rule", "keepalives", "--", "./no-such-member"}, &out, &errs)
	if code != exitTimedOut || !strings.HasPrefix(out.String(), "unknown  keepalives") || !strings.Contains(out.String(), "no-such-member") {
		t.Errorf("got the exit code %d, the output %q and the error %q", code, &out, &errs)
	}
}
