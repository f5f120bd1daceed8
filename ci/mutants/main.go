// Command mutants measures the simulator with bugs that nobody chose. It draws a seeded sample of mechanical changes to
// core, builds one program that holds them all, and reports which of them the default sweep catches, and which others
// the named scenarios catch. Run it with make mutants.
//
// A mutant flips a comparison, drops a condition, drops a statement, or swaps a field for another of the same type.
// Generated code, constants and the text of messages are left out. Any change to core gives another sample.
//
// The sweep first runs without a mutant, and records the runs in which each mutant would have had another value. Each
// mutant then gets only those runs, so a survivor costs up to one whole sweep. A mutant is caught if a run violates a
// property, panics, uses over 2 GiB or hangs. The named scenarios run only for the others, and are counted separately.
//
// The score counts equivalent and unreached mutants as misses, and also those that only keep the sweep from reaching a
// required event. Results are kept in bin/mutants. Any change to the code, the sample or the seeds starts a new study.
package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/ci/internal/gosource"
	"github.com/omnirelay/leadership/ci/mutants/active"
	"github.com/omnirelay/leadership/sim"
)

const (
	// maxSeeds is the size limit of a sweep.
	maxSeeds = 100_000
	// directPerSeed is how many seeds direct mode gets for each seed of the other logs, as in ci/sweep.
	directPerSeed   = 3
	defaultScenario = "default"
)

func main() {
	size := flag.Int("mutants", 200, "size of the sample")
	seed := flag.Uint64("sample", 1, "seed of the sample")
	seeds := flag.String("seeds", "1..100", "seeds of the sweep, on each log; direct mode gets three times as many")
	named := flag.Uint64("named", 1, "seeds of each named scenario, for the mutants that the sweep misses")
	jobs := flag.Int("jobs", runtime.GOMAXPROCS(0), "number of runs in parallel")
	dir := flag.String("dir", "bin/mutants", "directory for the build and the results")
	flag.Parse()
	runs, err := parseRuns(*seeds)
	if err == nil && (*size < 1 || *size > active.MaxMutants || *jobs < 1 || *named > maxSeeds || flag.NArg() > 0) {
		err = fmt.Errorf("want 1 to %d -mutants, at least one job, up to %d -named, and no arguments", active.MaxMutants, maxSeeds)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(64)
	}
	s := &study{runs: append(runs, namedRuns(*named)...), jobs: *jobs, progress: os.Stderr}
	if err := s.execute(*dir, *size, *seed, fmt.Sprint(*seeds, "+", *named)); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// parseRuns takes the logs in turn, so that a mutant that shows on only one of them is caught early.
func parseRuns(seeds string) (runs []run, err error) {
	var from, to uint64
	if _, err := fmt.Sscanf(seeds+"\n", "%d..%d\n", &from, &to); err != nil || from > to || to-from >= maxSeeds {
		return nil, fmt.Errorf("invalid seeds %q: want A..B with up to %d seeds, like 1..100", seeds, maxSeeds)
	}
	for i := range to - from + 1 {
		runs = append(runs, run{Log: "raft", Seed: from + i}, run{Log: "cas", Seed: from + i})
		for j := range uint64(directPerSeed) {
			runs = append(runs, run{Log: "direct", Seed: from + directPerSeed*i + j})
		}
	}
	return runs, nil
}

// namedRuns returns the first seeds of each named scenario, on Raft unless it needs an external store.
func namedRuns(seeds uint64) (runs []run) {
	for seed := range seeds {
		for _, s := range sim.Scenarios() {
			r := run{Log: "raft", Seed: seed + 1, Scenario: s.Name}
			if s.On(sim.LogRaft) != nil {
				r.Log = "cas"
			}
			if s.Name != defaultScenario {
				runs = append(runs, r)
			}
		}
	}
	return runs
}

func (s *study) execute(dir string, size int, seed uint64, seeds string) error {
	sources, err := gosource.Load("./core/...")
	if err != nil {
		return err
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	all := findMutants(sources, rng)
	s.sample = draw(all, size, rng)
	fmt.Fprintf(s.progress, "building sample %d: %d of %d possible mutants\n", seed, len(s.sample), len(all))
	worker, err := s.build(dir, seeds)
	if err != nil {
		return err
	}
	s.simulate = worker.simulate
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := s.measure(ctx); err != nil {
		return fmt.Errorf("%w\nthe same command resumes from the results in %s", err, s.dir)
	}
	return s.report(os.Stdout)
}

// build compiles the worker with the sample. It names the study's directory after the program and the seeds, so that
// results are never reused once the code has changed.
func (s *study) build(dir, seeds string) (worker, error) {
	dir, err := filepath.Abs(dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp(dir, "build")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	overlay, err := writeOverlay(scratch, s.sample)
	if err != nil {
		return "", err
	}
	built := filepath.Join(scratch, "worker")
	if _, err := gosource.Go("build", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-o", built, "./ci/mutants/worker"); err != nil {
		return "", err
	}
	program, err := os.ReadFile(built)
	if err != nil {
		return "", err
	}
	s.dir = filepath.Join(dir, fmt.Sprintf("%.8x", sha256.Sum256(append(program, seeds...))))
	kept := filepath.Join(s.dir, "worker")
	return worker(kept), errors.Join(os.MkdirAll(s.dir, 0o755), os.Rename(built, kept))
}

// worker is the path of the program that makes one run. Each run has a process of its own, which a mutant may wreck.
type worker string

// exitPanic is the exit code of a Go program after a panic or a fatal error, such as a stack overflow.
const exitPanic = 2

func (w worker) simulate(ctx context.Context, r run, mutant int, limit time.Duration) (out outcome, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, string(w), "-log", r.Log, "-scenario", r.scenario(), "-seed", fmt.Sprint(r.Seed), "-cpu", limit.String())
	cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprint(active.Variable, "=", mutant)), &stderr
	printed, err := cmd.Output()
	switch {
	case ctx.Err() != nil:
		return out, context.Cause(ctx)
	case cmd.ProcessState.ExitCode() == exitPanic:
		out.Failure = "panic"
		return out, nil
	case err != nil: // such as a signal, which says nothing about the mutant
		return out, fmt.Errorf("mutant %d in %v: %w %.500s", mutant, r, err, &stderr)
	}
	out.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	err = json.Unmarshal(printed, &out.Outcome)
	return out, err
}
