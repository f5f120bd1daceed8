package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/omnirelay/leadership/ci/mutants/active"
)

// run is one run of the default sweep or of a named scenario.
type run struct {
	Log      string
	Seed     uint64
	Scenario string // empty: the default
}

func (r run) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s seed %d", r.Scenario, r.Log, r.Seed))
}

func (r run) scenario() string { return cmp.Or(r.Scenario, defaultScenario) }

// outcome is the result of a run.
type outcome struct {
	active.Outcome
	CPU time.Duration
}

// verdict is the result of a mutant.
type verdict struct {
	Failure string // empty: the mutant was not caught
	By      run
	Runs    int // that reach the mutant, up to the one that caught it
	Changed int // runs that passed with another hash
}

func (v verdict) String() string {
	switch {
	case v.Failure != "":
		return fmt.Sprintf("caught by %s in %v", v.Failure, v.By)
	case v.Runs == 0:
		return "never reached"
	}
	return fmt.Sprintf("survived; it changed %d of the %d runs that reach it", v.Changed, v.Runs)
}

// study runs the sweep against each mutant of a sample.
type study struct {
	sample []*mutant
	runs   []run // those of the default sweep come first
	jobs   int
	dir    string // keeps the results, so that an interrupted study resumes
	// simulate makes a run with a mutant, 0: none. The run counts as a hang after limit of CPU time.
	simulate func(ctx context.Context, r run, mutant int, limit time.Duration) (outcome, error)
	progress io.Writer

	baseline []outcome // by run
	verdicts []verdict // by mutant
}

const (
	// baselineLimit is the CPU time in which a run without a mutant must end.
	baselineLimit = 10 * time.Minute
	// A mutant hangs if a run needs hangFactor times the CPU time of its baseline, plus hangMargin.
	hangFactor = 10
	hangMargin = 10 * time.Second
)

func (s *study) measure(ctx context.Context) error {
	s.baseline, s.verdicts = make([]outcome, len(s.runs)), make([]verdict, len(s.sample))
	fmt.Fprintf(s.progress, "making %d runs without a mutant, to see what each reaches\n", len(s.runs))
	if err := s.each(ctx, len(s.runs), s.measureBaseline); err != nil {
		return err
	}
	return s.each(ctx, len(s.sample), func(ctx context.Context, i int) (err error) {
		m := s.sample[i]
		file := filepath.Join(s.dir, fmt.Sprint("mutant-", m.number))
		s.verdicts[i], err = remembered(file, func() (verdict, error) { return s.hunt(ctx, m) })
		if err == nil {
			fmt.Fprintf(s.progress, "%d of %d, %s, %s: %v\n", m.number, len(s.sample), m.place(), m.kind, s.verdicts[i])
		}
		return err
	})
}

func (s *study) each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(s.jobs)
	for i := range n {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return do(ctx, i)
		})
	}
	return group.Wait()
}

func (s *study) measureBaseline(ctx context.Context, i int) (err error) {
	r := s.runs[i]
	s.baseline[i], err = remembered(filepath.Join(s.dir, fmt.Sprint(r.scenario(), "-", r.Log, "-", r.Seed)), func() (outcome, error) {
		out, err := s.simulate(ctx, r, 0, baselineLimit)
		if err == nil && out.Failure != "" {
			err = fmt.Errorf("%v fails without a mutant (%s); fix that first: simrun run --scenario %s --log %s --seed %d",
				r, out.Failure, r.scenario(), r.Log, r.Seed)
		}
		return out, err
	})
	return err
}

// hunt makes runs until one fails. It skips those in which the mutant never has another value than the original, because
// they would repeat their baseline exactly.
func (s *study) hunt(ctx context.Context, m *mutant) (v verdict, err error) {
	for i, r := range s.runs {
		baseline := &s.baseline[i]
		if slices.Contains(baseline.Reached, m.number) {
			v.Runs++
		}
		if !slices.Contains(baseline.Different, m.number) {
			continue
		}
		out, err := s.simulate(ctx, r, m.number, hangFactor*baseline.CPU+hangMargin)
		if err != nil {
			return v, err
		}
		if out.Failure != "" {
			v.Failure, v.By = out.Failure, r
			break
		}
		if out.Hash != baseline.Hash {
			v.Changed++
		}
	}
	return v, nil
}

// remembered returns the value that a file holds, or else computes it and writes the file.
func remembered[T any](file string, compute func() (T, error)) (value T, err error) {
	switch data, err := os.ReadFile(file); {
	case err == nil && json.Unmarshal(data, &value) == nil: // an interruption may have cut the file short
		return value, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return value, err
	}
	if value, err = compute(); err != nil {
		return value, err
	}
	data, err := json.Marshal(value)
	if err != nil {
		return value, err
	}
	return value, os.WriteFile(file, data, 0o644)
}
