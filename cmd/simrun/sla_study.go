package main

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/sim"
)

// faultsPerSeed is how many faults one simulated cluster suffers. Starting a large cluster costs as much as several faults.
const faultsPerSeed = 25

// study is one execution of the command sla.
type study struct {
	settings   *config.Config
	deployment sim.Deployment
	ownTTL     bool // --ttl has replaced the leaseDuration in settings
	bounds     []bound
	rounds     []int // the numbers of samples at which a cause is judged
	seed       uint64
	jobs       int
	rows       []*causeRow
	wall       time.Duration

	omitsSplits bool // by default, not by the user's choice

	warning string  // empty: no healthy leader was deposed
	advice  *advice // nil: none was needed, or none was found
}

// causeRow holds the results of one cause.
type causeRow struct {
	sim.Cause
	skipped bool
	planned int               // samples; a seed that ends early gives fewer
	seeds   []sim.Measurement // from the study's first seed on

	gaps             []time.Duration
	deposedByFault   []int
	deposed, unended int
	worst            int // index in seeds
	verdict          finding
}

// faultsOf returns how many faults the i-th seed simulates.
func (r *causeRow) faultsOf(i int) int { return min(faultsPerSeed, r.planned-i*faultsPerSeed) }

type progressFunc func(cause string, done, all int)

// measure samples each cause until its verdict is clear, or the rounds end. The result does not depend on the number of jobs.
func (s *study) measure(progress progressFunc) error {
	defer func(started time.Time) { s.wall = time.Since(started) }(time.Now())
	open := slices.DeleteFunc(slices.Clone(s.rows), func(r *causeRow) bool { return r.skipped })
	for round := 0; round < len(s.rounds) && len(open) > 0; round++ {
		if err := s.sample(&s.deployment, open, s.rounds[round], progress); err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(r *causeRow) bool { return s.judge(r, round) })
	}
	return s.advise(progress)
}

// sample extends each row to a number of samples.
func (s *study) sample(d *sim.Deployment, rows []*causeRow, samples int, progress progressFunc) error {
	var (
		group errgroup.Group
		mu    sync.Mutex
		done  int
		kept  = rows[0].planned / faultsPerSeed // a seed with fewer faults runs again
		seeds = (samples + faultsPerSeed - 1) / faultsPerSeed
		all   = (seeds - kept) * len(rows)
	)
	group.SetLimit(s.jobs)
	progress(rows[0].Name, 0, all)
	for _, row := range rows {
		row.planned, row.seeds = samples, append(row.seeds[:kept], make([]sim.Measurement, seeds-kept)...)
		for i := kept; i < seeds; i++ {
			group.Go(func() (err error) {
				row.seeds[i], err = d.Measure(row.Name, s.seed+uint64(i), row.faultsOf(i), nil)
				mu.Lock()
				defer mu.Unlock()
				done++
				progress(row.Name, done, all)
				return err
			})
		}
	}
	return group.Wait()
}

// judge gives a row its verdict after a round, and reports whether more samples are unlikely to change it.
func (s *study) judge(row *causeRow, round int) (decided bool) {
	findings := row.summarize()
	e := evidence{row.gaps, row.deposedByFault, row.unended}
	// A seed that ends early has met a violation, a failover without an end, or a cluster that does not settle.
	decided = len(row.gaps) < row.planned || gravest(findings...).code != exitPass
	for _, b := range s.bounds {
		risk := b.riskAt(s.rounds, round)
		findings, decided = append(findings, b.judge(e, risk)), decided || b.clearlyBroken(e, risk)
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
	return decided || row.verdict.code == exitPass
}

// summarize adds up the seeds of a row, and returns the finding of each.
func (r *causeRow) summarize() (findings []finding) {
	r.gaps, r.deposedByFault, r.deposed, r.unended, r.worst = nil, nil, 0, 0, 0
	for i := range r.seeds {
		m := &r.seeds[i]
		r.gaps, r.deposedByFault = append(r.gaps, m.Gaps...), append(r.deposedByFault, m.DeposedByFault...)
		r.deposed += m.Deposed
		if m.Unended {
			r.unended++
		}
		if slices.Compare(severity(m), severity(&r.seeds[r.worst])) > 0 {
			r.worst = i
		}
		findings = append(findings, findingOf(&sim.Report{Violations: m.Violations}, nil))
	}
	return findings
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
		if _, err := s.deployment.Measure(row.Name, s.worstSeed(row), row.faultsOf(row.worst), w); err != nil {
			return err
		}
	}
	return nil
}
