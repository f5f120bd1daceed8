package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/check"
)

// finding is the outcome of one check. The exit code, the last line and both report formats are all derived from
// findings, so that they agree.
type finding struct {
	name     string
	class    string // the scenario or cause
	wall     time.Duration
	code     int
	property string
	reason   string
	// shortfall ends the last line if a bound lacks samples. It begins with a space, and leaves the other fields in their places.
	shortfall string
}

// What the last line names as the property when no property of the simulator was violated.
const (
	propertySLA      = "SLA"
	propertyEvidence = "Evidence"
	propertyEnds     = "FailoverEnds"
)

// propertyScript is what the simulator reports if a step of a script found no target.
const propertyScript = "Script"

func (f *finding) fail(code int, format string, args ...any) {
	f.code, f.reason = code, fmt.Sprintf(format, args...)
	f.property = map[int]string{exitSLA: propertySLA, exitUnknown: propertyEvidence, exitLiveness: propertyEnds}[code]
}

func (f *finding) result() string {
	if f.code == exitPass {
		return "pass"
	}
	return "fail"
}

// summary is the part of a last line that says how a command ended.
func (f *finding) summary() string {
	if f.code == exitPass {
		return "result=pass property=none"
	}
	return "result=fail property=" + f.property
}

// gravest returns the finding that decides the exit code.
func gravest(findings ...finding) finding {
	var found finding
	for _, f := range findings {
		if worst(found.code, f.code) != found.code {
			found = f
		}
	}
	return found
}

// worst is the graver of two exit codes. A harness error outweighs everything, since no other result can be trusted.
func worst(a, b int) int {
	switch {
	case a == exitHarness || b == exitHarness:
		return exitHarness
	case a == exitPass || b != exitPass && b < a:
		return b
	}
	return a
}

// exitOf is the exit code of a run: a broken safety property outweighs liveness,
// and that what could not be decided.
func exitOf(r *sim.Report) int {
	code := exitPass
	for _, v := range r.Violations {
		switch {
		case v.Property == check.HarnessProperty:
			code = exitHarness
		case v.Unknown:
			code = worst(code, exitUnknown)
		case v.Property.Liveness():
			code = worst(code, exitLiveness)
		default:
			code = worst(code, exitSafety)
		}
	}
	return code
}

// findingOf judges the properties of one run. It names the property that was looked for, or else the first violated.
func findingOf(r *sim.Report, looked []check.Property) finding {
	f := finding{name: fmt.Sprintf("seed-%d", r.Seed), class: r.Scenario, wall: r.Wall, code: exitOf(r)}
	if len(r.Violations) > 0 {
		v, found := r.Violated(looked)
		if !found {
			v = r.Violations[0]
		}
		f.property, f.reason = string(v.Property), v.Text
	}
	return f
}

// judgeStats judges all runs of a command together. mustReach lists events that should have occurred and did not.
func judgeStats(s *sim.Stats, bounds []bound, mustReach []string) []finding {
	var findings []finding
	for _, b := range bounds {
		findings = append(findings, b.judge(evidence{gaps: s.Failovers, unended: s.Unended}, risk))
	}
	reached := finding{name: "evidence"}
	switch {
	case len(mustReach) > 0:
		reached.fail(exitUnknown, "no seed reached these events: %s", strings.Join(mustReach, ", "))
	case len(s.Elections) == 0:
		reached.fail(exitUnknown, "no leader was ever elected, so nothing was checked; run longer, or with fewer faults")
	default:
		return findings
	}
	return append(findings, reached)
}

func printReasons(w io.Writer, findings []finding) {
	for _, f := range slices.DeleteFunc(slices.Clone(findings), func(f finding) bool { return f.code == exitPass }) {
		fmt.Fprintln(w, f.reason)
	}
}

// printJudged says what the verdict covers: what the command always checks, and the user's bounds.
func printJudged(w io.Writer, always string, bounds []bound) {
	parts := []string{always}
	for _, b := range bounds {
		parts = append(parts, b.text)
	}
	if len(bounds) == 0 {
		parts = append(parts, "no --sla bound")
	}
	fmt.Fprintln(w, "judged:", strings.Join(parts, "; "))
}

// propertiesOf names the properties that runs check.
func propertiesOf(o *sim.Options) string {
	switch s := &o.Scenario; {
	case s.CPU.Millicores > 0:
		return "safety, and the time of each recovery"
	case s.Clocks.Beyond:
		return "only the safety properties that do not depend on clocks"
	case s.SafetyOnly:
		return "safety, but not liveness"
	}
	return "safety and liveness"
}
