package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/simrun/internal/chart"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim"
)

// slaReport is the JSON report of the command sla.
type slaReport struct {
	Result          string        `json:"result"`
	ExitCode        int           `json:"exitCode"`
	SLA             []string      `json:"sla"`
	Nodes           int           `json:"nodes"`
	Members         int           `json:"members"`
	Scopes          int           `json:"scopes"`
	Zones           int           `json:"zones"`
	RTTMs           float64       `json:"rttMs"`
	SyncMs          float64       `json:"syncMs"`
	LeaseDurationMs float64       `json:"leaseDurationMs"`
	SafeTTLMs       float64       `json:"safeTtlMs"`
	Causes          []causeReport `json:"causes"`

	// Warning is set if healthy leaders were deposed, and Advice if longer settings avoid that.
	Warning string  `json:"warning,omitempty"`
	Advice  *advice `json:"advice,omitempty"`
}

type causeReport struct {
	Cause   string `json:"cause"`
	Result  string `json:"result"`
	Reason  string `json:"reason,omitempty"`
	Samples int    `json:"samples"`
	// A time is null without samples, or if the failover at that rank never ended.
	P50Ms     *float64 `json:"p50Ms"`
	P99Ms     *float64 `json:"p99Ms"`
	MaxMs     *float64 `json:"maxMs"`
	Unended   int      `json:"unended"`
	Deposed   int      `json:"deposed"`
	WorstSeed uint64   `json:"worstSeed"`

	// OtherPercentilesMs has the percentiles that a bound names and the fields above lack, by names such as p95.
	OtherPercentilesMs map[string]*float64 `json:"otherPercentilesMs,omitempty"`
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// never is the duration of a failover that did not end.
const never = time.Duration(math.MaxInt64)

// percentile ranks the failovers that never ended above all others.
func (r *causeRow) percentile(p int) time.Duration {
	return percentile(slices.Concat(r.gaps, slices.Repeat([]time.Duration{never}, r.unended)), p)
}

func (r *causeRow) result() string {
	if r.skipped {
		return "skipped"
	}
	return r.verdict.result()
}

// publish prints and saves the results, and returns the error that ends the command.
func (s *study) publish(out output, dir string) error {
	var findings []finding
	for _, row := range s.rows {
		if !row.skipped {
			findings = append(findings, row.verdict)
		}
	}
	verdict := gravest(findings...)
	report := s.report(&verdict)
	if err := s.printTable(out.text); err != nil {
		return ended(exitHarness, "cannot write the results: %v", err)
	}
	if dir != "" {
		data, err := json.MarshalIndent(report, "", "  ")
		if err := save(dir, "sla.json", append(data, '\n'), err); err != nil {
			return err
		}
		data, err = chart.SLAPage(s.page(&verdict))
		if err := save(dir, "sla.html", data, err); err != nil {
			return err
		}
	}
	if err := out.printReport(report, findings); err != nil {
		return err
	}
	fmt.Fprintf(out.text, "causes=%d %s wall=%v%s\n", len(findings), verdict.summary(), s.wall.Round(time.Millisecond), verdict.shortfall)
	return ended(verdict.code, "")
}

func (s *study) report(verdict *finding) *slaReport {
	d := &s.deployment
	r := &slaReport{
		Result: verdict.result(), ExitCode: verdict.code, SLA: []string{}, Nodes: d.Nodes, Members: d.Members, Scopes: d.Scopes, Zones: d.Zones,
		RTTMs: milliseconds(d.RTT), SyncMs: milliseconds(d.Sync), LeaseDurationMs: milliseconds(d.LeaseDuration),
		Warning: s.warning, Advice: s.advice, SafeTTLMs: milliseconds(s.settings.SafeTTL(d.RTT)),
	}
	for _, b := range s.bounds {
		r.SLA = append(r.SLA, b.text)
	}
	for _, row := range s.rows {
		c := causeReport{Cause: row.Name, Result: row.result(), Reason: row.verdict.reason, Samples: len(row.gaps),
			Unended: row.unended, Deposed: row.deposed, WorstSeed: s.worstSeed(row)}
		at := func(p int) *float64 {
			if d := row.percentile(p); len(row.gaps) > 0 && d != never {
				return new(milliseconds(d))
			}
			return nil
		}
		c.P50Ms, c.P99Ms, c.MaxMs = at(50), at(99), at(100)
		c.OtherPercentilesMs = map[string]*float64{}
		for _, b := range s.bounds {
			if !b.deposed && !slices.Contains(tablePercentiles, b.percentile) {
				c.OtherPercentilesMs["p"+strconv.Itoa(b.percentile)] = at(b.percentile)
			}
		}
		r.Causes = append(r.Causes, c)
	}
	return r
}

func (s *study) describe() string {
	d := &s.deployment
	log := "Raft"
	if d.Log == sim.LogCAS {
		log = "external store"
	}
	return fmt.Sprintf("%s (%s) in %s, %s, %s; TTL %v, election timeout %v, round trip %v, sync %v", plural(d.Nodes, "node"), log,
		plural(d.Zones, "zone"), plural(d.Members, "member"), plural(d.Scopes, "scope"), d.LeaseDuration, d.ElectionTimeout, d.RTT, d.Sync)
}

// tablePercentiles have a column each.
var tablePercentiles = []int{50, 99, 100}

// cells returns a row's figures as text: samples, p50, p99, maximum, deposed leaders and worst seed.
func (s *study) cells(row *causeRow) []string {
	cells := []string{strconv.Itoa(len(row.gaps)), "-", "-", "-", strconv.Itoa(row.deposed), strconv.FormatUint(s.worstSeed(row), 10)}
	for i, p := range tablePercentiles {
		if d := row.percentile(p); d == never {
			cells[1+i] = "never"
		} else if len(row.gaps) > 0 {
			cells[1+i] = rounded(d).String()
		}
	}
	if row.skipped {
		cells[4], cells[5] = "-", "-"
	}
	return cells
}

func (s *study) printTable(w io.Writer) error {
	fmt.Fprintf(w, "%s\n\n", s.describe())
	table := terminal.NewTable("CAUSE", "SAMPLES", "P50", "P99", "MAX", "OTHERS DEPOSED", "WORST SEED", "RESULT")
	for _, row := range s.rows {
		table.Add(terminal.Text(append(append([]string{row.Name}, s.cells(row)...), row.result())...)...)
	}
	if err := table.Write(w, terminal.Colours("auto", w)); err != nil {
		return err
	}
	fmt.Fprintln(w)
	fmt.Fprintf(w, "The shortest safe TTL for these settings and this round trip is %v. It covers the loss of one node, but not slow disks.\n", s.settings.SafeTTL(s.deployment.RTT))
	if s.deployment.Scopes > core.ShardBatch {
		fmt.Fprintln(w, "These times ignore CPU time, which matters with so many scopes. Use --cores to estimate the recovery from a burst.")
	}
	if s.omitsSplits {
		fmt.Fprintln(w, "Partitions among the nodes were not measured. Add them with --cause all.")
	}
	printJudged(w, "safety, and that every failover ends", s.bounds)
	s.printOtherPercentiles(w)
	for _, row := range s.rows {
		if row.verdict.code != exitPass {
			fmt.Fprintf(w, "%s: %s\n", row.Name, row.verdict.reason)
		}
	}
	if s.warning != "" {
		fmt.Fprintln(w, "warning:", s.warning)
	}
	return nil
}

// printOtherPercentiles prints the slowest cause for each bound whose percentile has no column in the table.
func (s *study) printOtherPercentiles(w io.Writer) {
	for _, b := range s.bounds {
		if b.deposed || slices.Contains(tablePercentiles, b.percentile) {
			continue
		}
		slowest := slices.MaxFunc(s.rows, func(x, y *causeRow) int { return cmp.Compare(x.percentile(b.percentile), y.percentile(b.percentile)) })
		if d := slowest.percentile(b.percentile); d > 0 && d != never {
			fmt.Fprintf(w, "highest p%d: %v (%s)\n", b.percentile, rounded(d), slowest.Name)
		}
	}
}

func (s *study) page(verdict *finding) *chart.SLA {
	page := &chart.SLA{Deployment: s.describe(), Passed: verdict.code == exitPass, Warning: s.warning}
	for _, b := range s.bounds {
		if !b.deposed {
			page.Bounds = append(page.Bounds, chart.Bound{Text: b.text, Limit: b.limit})
		}
	}
	for _, row := range s.rows {
		page.Causes = append(page.Causes, chart.Cause{Cause: row.Cause, Result: row.result(), Reason: row.verdict.reason, Gaps: row.gaps, Figures: s.cells(row)})
	}
	return page
}
