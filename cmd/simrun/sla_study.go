package main

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/omnirelay/leadership/sim"
)

// faultsPerSeed is how many faults one simulated cluster suffers. Starting a large cluster costs as much as several faults.
const faultsPerSeed = 25

// study is one execution of the command sla.
type study struct {
	deployment sim.Deployment
	bounds     []bound
	samples    int
	seed       uint64
	rows       []*causeRow
	wall       time.Duration
}

// causeRow holds the results of one cause.
type causeRow struct {
	sim.Cause
	skipped bool
	seeds   []sim.Measurement // from the study's first seed on

	gaps             []time.Duration
	deposed, unended int
	worst            int // index in seeds
	verdict          finding
}

// faultsOf returns how many faults the i-th seed simulates.
func (s *study) faultsOf(i int) int { return min(faultsPerSeed, s.samples-i*faultsPerSeed) }

// measure runs all seeds of all causes and judges them. The result does not depend on the number of jobs.
func (s *study) measure(jobs int, progress func(cause string, done, all int)) error {
	var (
		group   errgroup.Group
		mu      sync.Mutex
		done    int
		started = time.Now()
		seeds   = (s.samples + faultsPerSeed - 1) / faultsPerSeed
		rows    = slices.DeleteFunc(slices.Clone(s.rows), func(r *causeRow) bool { return r.skipped })
	)
	group.SetLimit(jobs)
	progress(rows[0].Name, 0, seeds*len(rows))
	for _, row := range rows {
		row.seeds = make([]sim.Measurement, seeds)
		for i := range seeds {
			group.Go(func() (err error) {
				row.seeds[i], err = s.deployment.Measure(row.Name, s.seed+uint64(i), s.faultsOf(i), nil)
				mu.Lock()
				defer mu.Unlock()
				done++
				progress(row.Name, done, seeds*len(rows))
				return err
			})
		}
	}
	err := group.Wait()
	for _, row := range rows {
		s.judge(row)
	}
	s.wall = time.Since(started)
	return err
}

func (s *study) judge(row *causeRow) {
	var findings []finding
	for i := range row.seeds {
		m := &row.seeds[i]
		row.gaps, row.deposed = append(row.gaps, m.Gaps...), row.deposed+m.Deposed
		if m.Unended {
			row.unended++
		}
		if slices.Compare(severity(m), severity(&row.seeds[row.worst])) > 0 {
			row.worst = i
		}
		findings = append(findings, findingOf(&sim.Report{Violations: m.Violations}, nil))
	}
	for _, b := range s.bounds {
		findings = append(findings, b.judge(row.gaps, row.unended))
	}
	var own finding
	switch {
	case row.unended > 0 && len(s.bounds) == 0:
		own.fail(exitLiveness, "%s never ended", plural(row.unended, "failover"))
	case slices.ContainsFunc(row.seeds, func(m sim.Measurement) bool { return m.Unsettled }):
		own.fail(exitUnknown, "the cluster did not keep all its leaders even without a fault; raise leaseDuration or electionTimeout for this network and disk")
	case len(row.gaps) < minSamples:
		own.fail(exitUnknown, "%d samples are too few; use --samples %d or more", len(row.gaps), minSamples)
	}
	row.verdict = gravest(append([]finding{own}, findings...)...)
	if row.unended > 0 && row.verdict.code != exitHarness {
		row.verdict.reason += fmt.Sprintf(" (the simulation waited %v; check that a majority of the nodes and another member survive this fault)", s.deployment.Patience().Round(time.Second))
	}
	row.verdict.name, row.verdict.class = row.Name, "sla"
}

// severity orders measurements, so that the worst seed is the one most worth a look.
func severity(m *sim.Measurement) []int64 {
	rank := func(is bool) int64 {
		if is {
			return 1
		}
		return 0
	}
	return []int64{int64(len(m.Violations)), rank(m.Unended), rank(m.Unsettled), int64(percentile(m.Gaps, 100))}
}

func (s *study) worstSeed(row *causeRow) uint64 { return s.seed + uint64(row.worst) }

func (s *study) traceWorstSeeds(w io.Writer) error {
	for _, row := range s.rows {
		if row.skipped {
			continue
		}
		fmt.Fprintf(w, "history of %s, seed %d:\n", row.Name, s.worstSeed(row))
		if _, err := s.deployment.Measure(row.Name, s.worstSeed(row), s.faultsOf(row.worst), w); err != nil {
			return err
		}
	}
	return nil
}
