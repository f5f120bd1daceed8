package chart

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/sim"
)

// SLA is the content of the page that plots failover times.
type SLA struct {
	Deployment string
	Passed     bool
	Warning    string
	Bounds     []Bound
	Causes     []Cause
}

// Bound is a limit that is drawn as a line.
type Bound struct {
	Text  string
	Limit time.Duration
}

// Cause holds the results of one cause.
type Cause struct {
	sim.Cause
	Result, Reason string
	Gaps           []time.Duration
	// Figures are the number of samples, p50, p99, the maximum, the deposed leaders and the worst seed.
	Figures []string
}

const (
	histogramBins   = 100
	histogramHeight = 44
)

// SLAPage plots a histogram for each cause, all on one time axis.
func SLAPage(s *SLA) ([]byte, error) {
	longest := time.Millisecond
	for _, c := range s.Causes {
		longest = slices.Max(append([]time.Duration{longest}, c.Gaps...))
	}
	// A bound far above all samples would squeeze them into one bin; it is drawn at the edge instead.
	end := longest
	for _, b := range s.Bounds {
		end = max(end, min(b.Limit, 10*longest))
	}
	a := axis{to: end + end/12, left: 12, width: 476}
	type row struct {
		Cause
		Bars []box
	}
	page := struct {
		*SLA
		Rows          []row
		Ticks, Limits []mark
	}{SLA: s, Ticks: a.ticks()}
	for _, b := range s.Bounds {
		page.Limits = append(page.Limits, mark{a.x(b.Limit), b.Text})
	}
	for _, c := range s.Causes {
		page.Rows = append(page.Rows, row{c, histogram(a, c.Gaps, s.Bounds)})
	}
	return render("sla.html", page)
}

// histogram scales bars by the square root of their counts, so that a single slow failover stays visible.
func histogram(a axis, gaps []time.Duration, bounds []Bound) (bars []box) {
	var (
		counts  [histogramBins]int
		longest [histogramBins]time.Duration
	)
	width := a.to/histogramBins + 1
	for _, gap := range gaps {
		counts[gap/width]++
		longest[gap/width] = max(longest[gap/width], gap)
	}
	most := slices.Max(counts[:])
	for i, n := range counts {
		if n == 0 {
			continue
		}
		from, height := time.Duration(i)*width, tenths(max(3, histogramHeight*math.Sqrt(float64(n)/float64(most))))
		bar := box{X: a.x(from), Y: tenths(histogramHeight + 4 - height), Width: tenths(a.width/histogramBins - 0.6), Height: height, Class: "bar",
			Title: fmt.Sprintf("%v to %v: %d of %d", from.Round(100*time.Microsecond), (from + width).Round(100*time.Microsecond), n, len(gaps))}
		if slices.ContainsFunc(bounds, func(b Bound) bool { return longest[i] >= b.Limit }) {
			bar.Class = "bar over"
		}
		bars = append(bars, bar)
	}
	return bars
}
