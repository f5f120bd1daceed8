package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/ci/internal/gosource"
	"github.com/omnirelay/leadership/ci/mutants/active"
)

func sampleOf(t *testing.T, pattern string, size int, seed uint64) []*mutant {
	t.Helper()
	sources, err := gosource.Load(pattern)
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	return draw(findMutants(sources, rng), size, rng)
}

func TestEachMutantDoesWhatItsDiffSays(t *testing.T) {
	sample, dir := sampleOf(t, "./testdata/sample", 100, 1), t.TempDir()
	overlay, err := writeOverlay(dir, sample)
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "sample.exe")
	if _, err := gosource.Go("build", "-overlay", overlay, "-o", program, "./testdata/sample"); err != nil {
		t.Fatal(err)
	}
	output := func(mutant int) string {
		cmd := exec.Command(program)
		cmd.Env = append(os.Environ(), fmt.Sprint(active.Variable, "=", mutant))
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(out))
	}
	got := map[string]string{"none": output(0)}
	for _, m := range sample {
		lines := slices.Collect(strings.Lines(m.diff()))
		got[m.kind+": "+strings.Join(strings.Fields(lines[len(lines)-1]), " ")] = output(m.number)
	}
	want := map[string]string{
		"none": "true {1 12}",
		"flipped comparison: + if p.a >= 2 && ok {":     "true {1 2}",
		"dropped condition: + if true && ok {":          "true {1 12}",
		"dropped condition: + if p.a < 2 && true {":     "true {1 12}",
		"dropped statement: + if false {":               "true {1 2}",
		"dropped statement: - p.b += 10":                "true {1 2}",
		"dropped statement: - fmt.Println(p.a == 1, p)": "",
		"swapped field: + if p.b < 2 && ok {":           "true {1 2}",
		"swapped field: + p.a += 10":                    "false {11 2}",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestASampleDependsOnItsSeedAndGrowsAtItsEnd(t *testing.T) {
	diffs := func(size int, seed uint64) (all []string) {
		for _, m := range sampleOf(t, "./testdata/sample", size, seed) {
			all = append(all, m.diff())
		}
		return all
	}
	if small, large := diffs(4, 1), diffs(8, 1); !slices.Equal(small, large[:4]) || slices.Equal(large, diffs(8, 2)) {
		t.Errorf("samples of 4 and 8:\n%q\n%q", small, large)
	}
}

func TestAStudySkipsStopsEarlyAndResumes(t *testing.T) {
	runs, err := parseRuns("1..2")
	if err != nil {
		t.Fatal(err)
	}
	var made []string
	interruption := errors.New("interrupted")
	s := &study{sample: sampleOf(t, "./testdata/sample", 3, 1), runs: runs, jobs: 1, dir: t.TempDir(), progress: io.Discard}
	// Every run reaches mutant 1, which the second catches. None reaches mutant 2. All reach mutant 3, which differs on cas.
	s.simulate = func(_ context.Context, r run, mutant int, _ time.Duration) (out outcome, err error) {
		made = append(made, fmt.Sprint(mutant, " ", r))
		out.Reached, out.Different = []int{1, 3}, map[string][]int{"raft": {1}, "cas": {1, 3}}[r.Log]
		out.Hash = fmt.Sprint(mutant == 3 && r.Seed == 2)
		switch {
		case mutant == 1 && r.Log == "cas":
			out.Failure = "Durable"
		case mutant == 3:
			err = interruption
		}
		return out, err
	}
	if err := s.measure(t.Context()); !errors.Is(err, interruption) {
		t.Fatalf("got %v, want the interruption", err)
	}
	interruption = nil
	if err := s.measure(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []string{"1 raft seed 1", "1 cas seed 1", "3 cas seed 1", "3 cas seed 1", "3 cas seed 2"}
	if !slices.Equal(made[len(runs):], want) {
		t.Errorf("after the baseline it made %q, want %q", made[len(runs):], want)
	}
	var report strings.Builder
	if err := s.report(&report); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{s.sample[1].diff(), "changed 1 of the 10 runs",
		"caught 1 of 3 mutants (33%), and the named scenarios 0 more; 1 survived, and 1 were never"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &report)
		}
	}
}

func TestNamedScenariosAreCountedSeparately(t *testing.T) {
	runs, err := parseRuns("1..1")
	if err != nil {
		t.Fatal(err)
	}
	s := &study{sample: sampleOf(t, "./testdata/sample", 2, 1), runs: append(runs, namedRuns(1)...), jobs: 1, dir: t.TempDir(), progress: io.Discard}
	// Direct mode catches mutant 1. A scenario that needs a store catches both.
	s.simulate = func(_ context.Context, r run, mutant int, _ time.Duration) (out outcome, err error) {
		out.Reached, out.Different = []int{1, 2}, []int{1, 2}
		if mutant == 1 && r.Log == "direct" || mutant > 0 && r == (run{"cas", 1, "store-faults"}) {
			out.Failure = "Durable"
		}
		return out, nil
	}
	var report strings.Builder
	if err := errors.Join(s.measure(t.Context()), s.report(&report)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{s.sample[1].diff(), "caught 1 of 2 mutants (50%), and the named scenarios 1 more; 0 survived"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &report)
		}
	}
}

func TestASweepThatFailsWithoutAMutantIsRefused(t *testing.T) {
	s := &study{runs: []run{{Log: "raft", Seed: 1}}, jobs: 1, dir: t.TempDir(), progress: io.Discard}
	s.simulate = func(context.Context, run, int, time.Duration) (out outcome, err error) {
		out.Failure = "Durable"
		return out, nil
	}
	if err := s.measure(t.Context()); err == nil || !strings.Contains(err.Error(), "fails without a mutant") {
		t.Errorf("got %v", err)
	}
}

func TestAPanicCatchesAMutantButASignalDoesNot(t *testing.T) {
	for script, want := range map[string]string{"exit 2": "panic", "kill -KILL $$": ""} {
		program := filepath.Join(t.TempDir(), "worker")
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		out, err := worker(program).simulate(t.Context(), run{Log: "raft", Seed: 1}, 1, time.Second)
		if out.Failure != want || (err != nil) != (want == "") {
			t.Errorf("%s: failure %q, %v", script, out.Failure, err)
		}
	}
}

func TestInvalidSeedsAreRefused(t *testing.T) {
	for _, seeds := range []string{"", "3", "3..2", "1..2x", "-1..2", "1..100001"} {
		if _, err := parseRuns(seeds); err == nil {
			t.Errorf("%q was accepted", seeds)
		}
	}
}
