package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/text/duration"
)

// bound is a limit on a percentile of the samples, like failover.p99<3s or deposed.max<1.
type bound struct {
	percentile int
	deposed    bool          // it limits the scopes that healthy leaders lose in one fault, not the failover time
	limit      time.Duration // of the failover time
	scopes     int           // the limit of deposed
	text       string
}

// evidence holds the samples that a bound is compared with.
type evidence struct {
	gaps    []time.Duration
	deposed []int // one for each gap; only the command sla has them
	unended int
}

// maxBounds is how often --sla may be given.
const maxBounds = 16

func parseBounds(texts []string) ([]bound, error) {
	if len(texts) > maxBounds {
		return nil, fmt.Errorf("--sla is given %d times; the limit is %d", len(texts), maxBounds)
	}
	var bounds []bound
	for _, text := range texts {
		b, err := parseBound(text)
		if err != nil {
			return nil, err
		}
		bounds = append(bounds, b)
	}
	return bounds, nil
}

func parseBound(text string) (bound, error) {
	wrong := fmt.Errorf("--sla %q: want failover.RANK<DURATION or deposed.RANK<COUNT, where RANK is max or pNN, "+
		"like 'failover.p99<3s' or 'deposed.max<1'", text)
	what, limit, _ := strings.Cut(text, "<")
	measure, rank, _ := strings.Cut(what, ".")
	b := bound{percentile: 100, deposed: measure == "deposed", text: text}
	if rank != "max" {
		n, err := strconv.Atoi(strings.TrimPrefix(rank, "p"))
		if err != nil || !strings.HasPrefix(rank, "p") || n < 1 || n > 100 {
			return bound{}, wrong
		}
		b.percentile = n
	}
	var err error
	switch measure {
	case "failover":
		b.limit, err = duration.Parse(limit)
	case "deposed":
		b.scopes, err = strconv.Atoi(limit)
	}
	if err != nil || b.limit <= 0 && b.scopes <= 0 {
		return bound{}, wrong
	}
	return b, nil
}

// minSamples is the least evidence for any bound.
const minSamples = 10

// tolerated is the share of faults that may reach the limit. No number of samples proves a maximum, so it needs the
// evidence of p99, and no sample at the limit.
func (b bound) tolerated() float64 { return float64(max(100-b.percentile, 1)) / 100 }

// samplesNeeded is how many samples show that the bound holds, at some risk, if none of them reaches the limit.
func (b bound) samplesNeeded(risk float64) int {
	return max(minSamples, int(math.Ceil(math.Log(risk)/math.Log1p(-b.tolerated()))))
}

// over returns how many samples reach the limit.
func (b bound) over(e evidence) (n int) {
	for i, gap := range e.gaps {
		if b.deposed && e.deposed[i] >= b.scopes || !b.deposed && gap >= b.limit {
			n++
		}
	}
	return n
}

// judge compares the samples with the bound. It passes only if a deployment that just misses the bound would give such
// good samples with a probability of at most risk. Few samples can break a bound, but cannot show that it holds.
func (b bound) judge(e evidence, risk float64) finding {
	f := finding{name: b.text}
	n, over := len(e.gaps), b.over(e)
	switch {
	case e.unended > 0:
		f.fail(exitSLA, "SLA %s is broken: %s never ended", b.text, plural(e.unended, "failover"))
	case b.deposed && percentile(e.deposed, b.percentile) >= b.scopes:
		f.fail(exitSLA, "SLA %s is broken: measured %s; %d of %d samples reach the limit",
			b.text, plural(percentile(e.deposed, b.percentile), "scope"), over, n)
	case !b.deposed && percentile(e.gaps, b.percentile) >= b.limit:
		f.fail(exitSLA, "SLA %s is broken: measured %v; %d of %d samples reach the limit",
			b.text, rounded(percentile(e.gaps, b.percentile)), over, n)
	case n < b.samplesNeeded(risk):
		f.fail(exitUnknown, "SLA %s is not verified: it needs %d samples for 95%% confidence, and %d were measured",
			b.text, b.samplesNeeded(risk), n)
		f.shortfall = fmt.Sprintf(" reason=too-few-samples samples=%d needed=%d", n, b.samplesNeeded(risk))
	case chanceOfAtMost(over, n, b.tolerated()) > risk:
		f.fail(exitUnknown, "SLA %s is not verified: %d of %d samples reach the limit, which is too close for 95%% confidence; "+
			"take more samples, or leave a wider margin", b.text, over, n)
		f.shortfall = fmt.Sprintf(" reason=too-few-samples samples=%d", n)
	}
	return f
}

// clearlyBroken reports whether a deployment that keeps the bound is unlikely to give such bad samples.
func (b bound) clearlyBroken(e evidence, risk float64) bool {
	over := b.over(e)
	return over > 0 && (b.percentile == 100 || 1-chanceOfAtMost(over-1, len(e.gaps), b.tolerated()) <= risk)
}

// percentile uses the nearest rank; it is 0 without samples.
func percentile[T cmp.Ordered](samples []T, p int) (zero T) {
	if len(samples) == 0 {
		return zero
	}
	return slices.Sorted(slices.Values(samples))[(len(samples)*p+99)/100-1]
}

// rounded keeps about three digits of a failover time.
func rounded(d time.Duration) time.Duration {
	if d < 100*time.Millisecond {
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
