//go:build setup

// Package model_test checks the Promela models of the lease protocol with spin.
//
//   - lease.pml models one session through any number of takeovers, on Raft and on a store. The lease must have ended when
//     another member is elected. No acknowledged keepalive may have arrived after the moment from which the registrar counts
//     the silence.
//   - direct.pml models a suspended session through any number of failovers that lose elections and resignations, without
//     clock drift. Leases must not overlap, and no lease may be renewed for a scope that has had a later leader.
//   - append.pml models appends without a read, while answers and writes get lost. The chain must stay unbroken, a copy must
//     apply only entries that were in the store, and a decision about a lease must directly follow the entry with which it
//     was read.
//   - overdue.pml models a job's stamps through restarts and failovers, with clocks that may show anything. A valid lease
//     must survive one wrong clock, and a holder that reaches the store must survive any.
//
// The test also leaves out each rule in turn, and fails unless an invariant then breaks. The top of lease.pml shows how to
// read a counterexample.
package model_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const model = "lease.pml"

var logFlags = map[string]string{"raft": "-DRAFT", "store": "-DSTORE"}

func TestInvariantsHoldOnBothLogs(t *testing.T) {
	for log, flag := range logFlags {
		t.Run(log, func(t *testing.T) {
			if violated, report := verify(t, model, "-O1", flag); violated {
				t.Errorf("an invariant is violated; replay it with spin %s -run -bfs %s and spin %[1]s -t -p -g %[2]s\n%s", flag, model, report)
			}
		})
	}
}

func TestTwoMembersLeadWithoutAnyOneRule(t *testing.T) {
	text, err := os.ReadFile(model)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^#define (\w+) +\d+ /\* (both|raft|store):`).FindAllStringSubmatch(string(text), -1) {
		rule, log := m[1], strings.Replace(m[2], "both", "raft", 1) // the Raft model is the smaller one
		listed[rule] = true
		t.Run(rule, func(t *testing.T) { wantViolation(t, log, rule, "ExclusiveLease") })
	}
	for _, m := range regexp.MustCompile(`rule\(([A-Z_]+)\)`).FindAllStringSubmatch(string(text), -1) {
		if !listed[m[1]] {
			t.Errorf("the rule %s is used, but not listed with its logs", m[1])
		}
	}
}

func TestHonestSilenceCanFail(t *testing.T) {
	wantViolation(t, "raft", "VOTER_SILENCE", "HonestSilence")
	wantViolation(t, "store", "WINDOW_FROM_CALL", "HonestSilence")
}

func wantViolation(t *testing.T, log, rule, invariant string) {
	t.Helper()
	if violated, report := verify(t, model, "-O0", logFlags[log], "-DWITHOUT="+rule, "-DONLY="+invariant); !violated {
		t.Errorf("%s holds on %s without %s, so the model does not show why that rule is needed\n%s", invariant, log, rule, report)
	}
}

// verify searches the model until an assertion fails or every state was visited. Any other end fails the test.
func verify(t *testing.T, model, optimize string, defines ...string) (violated bool, report string) {
	t.Helper()
	file, err := filepath.Abs(model)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, args := range [][]string{
		append(append([]string{"spin"}, defines...), "-a", file),
		{"gcc", optimize, "-w", "-DBFS", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=1024", "-o", "pan", "pan.c"},
		{"./pan", "-n", "-w20"},
	} {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if report = string(out); err != nil {
			t.Fatalf("%s: %v (ci/setup installs spin and gcc)\n%s", strings.Join(args, " "), err, report)
		}
	}
	violated = strings.Contains(report, "assertion violated")
	cutShort := strings.Contains(report, "Search not completed") || strings.Contains(report, "too small")
	if !violated && (cutShort || !strings.Contains(report, "errors: 0")) {
		t.Fatalf("the search ended without a result:\n%s", report)
	}
	t.Log(regexp.MustCompile(`depth reached \d+|\d+ states, stored`).FindAllString(report, -1))
	return violated, report
}
