package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/check"
)

func TestExitOfARun(t *testing.T) {
	safety, liveness := check.Violation{Property: check.DurableProperty}, check.Violation{Property: check.ElectionSLAProperty}
	unknown := check.Violation{Property: check.LinearizableProperty, Unknown: true}
	for _, tt := range []struct {
		code int
		all  []check.Violation
	}{
		{exitPass, nil},
		{exitUnknown, []check.Violation{unknown}},
		{exitLiveness, []check.Violation{unknown, liveness}},
		{exitSafety, []check.Violation{unknown, liveness, safety}},
		{exitSafety, []check.Violation{safety, liveness, unknown}},
	} {
		if got := exitOf(&sim.Report{Violations: tt.all}); got != tt.code {
			t.Errorf("%v: exit %d, want %d", tt.all, got, tt.code)
		}
	}
}

func TestExitCodes(t *testing.T) {
	for _, tt := range []struct {
		code int
		args []string
	}{
		{exitPass, []string{"run", "--scenario", "steady", "--for", "5s"}},
		{exitSafety, []string{"run", "--plant", "successor-before-ack"}},
		{exitLiveness, []string{"run", "--plant", "no-prevote-checkquorum", "--seed", "2"}},
		{exitSLA, []string{"run", "--scenario", "clock-edge", "--for", "30s", "--sla", "failover.max<1ns"}},
		{exitUnknown, []string{"swarm", "--seeds", "1..1", "--for", "2s"}},
		{exitUsage, []string{"run", "--no-such-flag"}},
		{exitUsage, []string{"fly"}},
		{exitUsage, []string{"determinism"}},
		{exitHarness, []string{"run", "--scenario", "steady", "--for", "1s", "--out", os.DevNull + "/x"}},
	} {
		cmd := exec.Command("simrun", tt.args...)
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != tt.code {
			t.Errorf("simrun %v: %v, want exit status %d", tt.args, err, tt.code)
		}
	}
}

// What simrun swarm prints to repeat a failure does so when it is pasted.
func TestAgainRepeatsARun(t *testing.T) {
	out, _ := exec.Command("simrun", "swarm", "--plant", "successor-before-ack", "--seeds", "1..10").CombinedOutput()
	_, line, found := strings.Cut(string(out), "again: ")
	if !found {
		t.Fatalf("%s: it does not say how to repeat it", out)
	}
	line, _, _ = strings.Cut(line, "\n")
	again := exec.Command("sh", "-c", line)
	if err := again.Run(); again.ProcessState.ExitCode() != exitSafety {
		t.Errorf("%s: %v, want exit status %d", line, err, exitSafety)
	}
}
