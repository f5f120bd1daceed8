package main

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/sim"
)

func TestChanceOfAtMost(t *testing.T) {
	for _, tt := range []struct {
		k, n    int
		p, want float64
	}{{0, 2, 0.5, 0.25}, {1, 3, 0.5, 0.5}, {3, 3, 0.2, 1}, {1, 100, 0.02, 0.40327}} {
		if got := chanceOfAtMost(tt.k, tt.n, tt.p); math.Abs(got-tt.want) > 1e-5 {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// passes returns how many of 400 studies pass p99 if a share of the faults reaches the limit.
func passes(share float64) (n int) {
	rng := rand.New(rand.NewPCG(1, 1))
	s := &study{bounds: []bound{{percentile: 99, limit: time.Second}}}
	s.rounds = trimRounds(roundsOf(100, defaultMaxSamples), s.bounds)
	for range 400 {
		row := &causeRow{}
		for round, samples := range s.rounds {
			more := sim.Measurement{Gaps: make([]time.Duration, samples-row.planned)}
			for i := range more.Gaps {
				if rng.Float64() < share {
					more.Gaps[i] = time.Second
				}
			}
			row.planned, row.seeds = samples, append(row.seeds, more)
			if s.judge(row, round) {
				break
			}
		}
		if row.verdict.code == exitPass {
			n++
		}
	}
	return n
}

func TestAPassIsRarelyLuck(t *testing.T) {
	for _, tt := range []struct {
		share       float64
		least, most int
	}{{0.02, 0, 1}, {0.0101, 0, 20}, {0.002, 396, 400}, {0, 400, 400}} {
		n := passes(tt.share)
		t.Logf("%v of the faults reach the limit: %d of 400 studies pass", tt.share, n)
		if n < tt.least || n > tt.most {
			t.Errorf("want %d to %d", tt.least, tt.most)
		}
	}
}

func TestARoundEndsWhenItsSamplesAreEnough(t *testing.T) {
	for _, tt := range []struct {
		percentile, last int
		want             []int
	}{{99, 1600, []int{100, 200, 375, 800, 1600}}, {99, 400, []int{100, 200, 400}}, {50, 400, []int{100, 200, 400}}} {
		if got := trimRounds(roundsOf(100, tt.last), []bound{{percentile: tt.percentile}}); !slices.Equal(got, tt.want) {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestTheRoundsTogetherRiskNoMoreThanOne(t *testing.T) {
	for _, p := range []int{50, 90, 99, 100} {
		b, sum := bound{percentile: p}, 0.0
		all := trimRounds(roundsOf(100, defaultMaxSamples), []bound{b})
		for round, samples := range all {
			if spent := b.riskAt(all, round); samples >= b.samplesNeeded(spent) {
				sum += spent
			}
		}
		if math.Abs(sum-risk) > 1e-9 {
			t.Errorf("p%d risks %v, want %v", p, sum, risk)
		}
	}
}
