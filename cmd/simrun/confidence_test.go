package main

import (
	"math"
	"math/rand/v2"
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
	s := &study{bounds: []bound{{percentile: 99, limit: time.Second}}, rounds: roundsOf(100, defaultMaxSamples)}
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

func TestTheRoundsTogetherRiskNoMoreThanOne(t *testing.T) {
	all := roundsOf(100, defaultMaxSamples)
	for _, p := range []int{50, 90, 99, 100} {
		b, sum := bound{percentile: p}, 0.0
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
