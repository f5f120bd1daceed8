package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// bound is a limit on a measured time, like failover.p99<3s.
type bound struct {
	percentile int
	limit      time.Duration
	text       string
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
	wrong := fmt.Errorf("--sla %q: want failover.pNN<DURATION or failover.max<DURATION, like 'failover.p99<3s'", text)
	what, limit, ok := strings.Cut(text, "<")
	rank, isFailover := strings.CutPrefix(what, "failover.")
	if !ok || !isFailover {
		return bound{}, wrong
	}
	b := bound{percentile: 100, text: text}
	if rank != "max" {
		n, err := strconv.Atoi(strings.TrimPrefix(rank, "p"))
		if err != nil || !strings.HasPrefix(rank, "p") || n < 1 || n > 100 {
			return bound{}, wrong
		}
		b.percentile = n
	}
	var err error
	if b.limit, err = time.ParseDuration(limit); err != nil || b.limit <= 0 {
		return bound{}, wrong
	}
	return b, nil
}

// minSamples is the least evidence for any bound.
const minSamples = 10

// samplesNeeded is how many samples can show that the bound holds: enough that one of them lies beyond the
// percentile. The maximum needs as many as p99, which it implies.
func (b bound) samplesNeeded() int {
	beyond := max(100-b.percentile, 1)
	return max(minSamples, (100+beyond-1)/beyond)
}

// judge compares failover times with the bound. Few samples can break a bound, but cannot show that it holds.
func (b bound) judge(samples []time.Duration, unended int) finding {
	f := finding{name: b.text}
	switch got := percentile(samples, b.percentile); {
	case unended > 0:
		f.fail(exitSLA, "SLA %s is broken: %s never ended", b.text, plural(unended, "failover"))
	case got >= b.limit:
		f.fail(exitSLA, "SLA %s is broken: measured %v", b.text, rounded(got))
	case len(samples) < b.samplesNeeded():
		f.fail(exitUnknown, "SLA %s is not verified: it needs %d samples, and %d were measured", b.text, b.samplesNeeded(), len(samples))
	}
	return f
}

// percentile uses the nearest rank; it is 0 without samples.
func percentile(samples []time.Duration, p int) time.Duration {
	if len(samples) == 0 {
		return 0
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
