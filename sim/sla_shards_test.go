package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
)

func TestNewSuccessorsDelayManyShardsUpToTheDeadline(t *testing.T) {
	d := smallDeployment()
	d.Scopes = 180
	for cause, least := range map[string]time.Duration{"all-replaced": 2900 * ms, "successors-new": sec} {
		if got := slices.Max(measure(t, &d, cause, 25).Gaps); got < least || got > core.ColdStart+100*ms {
			t.Errorf("%s takes up to %v, want %v to about %v", cause, got, least, core.ColdStart)
		}
	}
}

// `leaderd config explain` is right about a lone worker with 39 shards, whenever its replacement starts.
func TestTheWaitOfShardsIsAsExplained(t *testing.T) {
	for _, log := range []Log{LogRaft, LogCAS} {
		c, _ := drawSettings(rand.New(rand.NewPCG(1, 13)), log, true)
		d := smallDeployment()
		d.Log, d.Members, d.Scopes, d.LeaseDuration, d.ClockDrift = log, 1, 60, c.LeaseDuration, c.ClockDrift
		r, longest := newSLARun(&d, 1, nil), map[string]time.Duration{}
		r.cold = true
		for _, percent := range []int{0, 30, 60, 75, 120, 300} {
			if !r.settle() {
				t.Fatalf("%s: the worker does not lead: %v", log, r.w.checks.violations)
			}
			down := d.LeaseDuration * time.Duration(percent) / 100
			gap, ended := r.inject(&slaCause{inject: func(r *slaRun) func() { return r.replaceAll(down) }})
			if !ended {
				t.Fatalf("%s: shards stay vacant: %v", log, r.w.checks.violations)
			}
			cause := "shards-replaced"
			if percent > 100 {
				cause, gap = "shards-cold-start", gap-down
			}
			longest[cause] = max(longest[cause], gap)
		}
		r.w.stop()
		for _, g := range slices.DeleteFunc(c.Gaps(), func(g config.Gap) bool { return !ofShards(g) }) {
			if got := longest[g.Cause]; got > g.Sum.Worst || got < g.Sum.Worst*3/4 {
				t.Errorf("%s: %s took up to %v, explained as %+v", log, g.Cause, got, g)
			}
		}
	}
}
