package main

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
)

func TestPercentilesCountFailoversThatNeverEnded(t *testing.T) {
	row := &causeRow{gaps: []time.Duration{3, 1, 2}, unended: 1}
	if median, p99 := row.percentile(50), row.percentile(99); median != 2 || p99 != never {
		t.Errorf("one of four unended: median %v and p99 %v, want 2ns and never", median, p99)
	}
	row.unended = 4
	if median := row.percentile(50); median != never {
		t.Errorf("four of seven unended: median %v, want never", median)
	}
}

func TestABoundWithoutAColumnShowsItsSlowestCause(t *testing.T) {
	quick, slow := &causeRow{gaps: []time.Duration{time.Second}}, &causeRow{gaps: []time.Duration{2 * time.Second}}
	quick.Name, slow.Name = "quick", "slow"
	s := &study{settings: new(config.Default()), rows: []*causeRow{quick, slow}, bounds: []bound{{percentile: 99}, {percentile: 95}}}
	var out strings.Builder
	s.printOtherPercentiles(&out)
	if want := "highest p95: 2s (slow)\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
	if others := s.report(&finding{}).Causes[0].OtherPercentilesMs; len(others) != 1 || others["p95"] == nil || *others["p95"] != 1000 {
		t.Errorf("the report has %v, want only a p95 of 1000 ms", others)
	}
}
