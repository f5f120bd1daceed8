package placement_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

var seeds = flag.String("seeds", "1..10", "the range of seeds from which TestDrawn draws its situations")

// Every healthy situation must settle. ci/scorecard --drawn also compares the figures with a saved baseline.
func TestDrawn(t *testing.T) {
	var first, last uint64
	if _, err := fmt.Sscanf(*seeds, "%d..%d", &first, &last); err != nil || first > last || last > 1e9 {
		t.Fatalf("invalid -seeds %q; use a range such as 1..200", *seeds)
	}
	for seed := first; seed <= last; seed++ {
		score(t, []situation{draw(seed)})
	}
}

// A drawing is what a seed decides. It is complete before the situation starts, so every build meets the same one.
type drawing struct {
	program
	workers int
	changed int           // how many workers join, leave or are replaced
	gap     time.Duration // between two starts or stops
}

type change struct {
	name   string
	script func(drawing, *service)
}

var changes = []change{
	{"staggered", drawing.staggered}, {"early", drawing.early}, {"scale-up", drawing.scaleUp}, {"scale-down", drawing.scaleDown},
	{"rolling", drawing.rolling}, {"restart", drawing.restart}, {"death", drawing.death},
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func draw(seed uint64) situation {
	r := rand.New(rand.NewPCG(seed, 0))
	c, mode := oneOf(r, changes...), oneOf(r, "cluster", "direct", "balance")
	d := drawing{workers: 2 + r.IntN(4), gap: oneOf(r, time.Second, 5*time.Second, 15*time.Second)}
	d.changed, d.atOnce, d.prepares = 1+r.IntN(min(d.workers, 3)), oneOf(r, 0, 0, 2, 4), r.IntN(3) == 0
	times := make([]time.Duration, d.workers*(6+r.IntN(7)))
	usual, uneven := oneOf(r, 300*time.Millisecond, 2*time.Second, 5*time.Second, 12*time.Second), r.IntN(3) == 0
	var longest time.Duration
	for shard := range times {
		if times[shard] = time.Duration(float64(usual) * (0.8 + 0.4*r.Float64())); uneven && r.IntN(8) == 0 {
			times[shard] *= 3
		}
		longest = max(longest, times[shard])
	}
	d.load = func(ctx context.Context, shard int) error { return sleep(ctx, times[shard]) }
	if d.atOnce > 0 { // a Prepare may wait for the others of its step
		longest *= time.Duration(core.MaxAssignedPrepares / d.atOnce)
	}
	if d.prepares && longest >= core.MaxPrepare {
		d.prepareTimeout = 2 * longest.Round(time.Second)
	}
	name := fmt.Sprintf("%d-%s-%s", seed, c.name, mode)
	return situation{name: name, shards: len(times), direct: mode == "direct", coordinator: mode == "balance", settles: true, script: func(s *service) {
		fmt.Printf("drawn %s shards=%d workers=%d changed=%d gap=%v load=%v uneven=%v atOnce=%d prepares=%v prepareTimeout=%v\n",
			name, s.shards, d.workers, d.changed, d.gap, usual, uneven, d.atOnce, d.prepares, d.prepareTimeout)
		c.script(d, s)
	}}
}

func (d drawing) staggered(s *service) {
	s.startEvery(d.gap, "new", d.workers-1, d.program)
	s.start("last", d.program)
}

func (d drawing) early(s *service) {
	s.startEvery(d.gap, "early", 1, d.program)
	s.startAll("new", d.workers-1, d.program)
}

// scaleUp gives the last new worker twice the weight.
func (d drawing) scaleUp(s *service) {
	s.running(d.workers, d.program)
	s.startEvery(d.gap, "new", d.changed-1, d.program)
	d.weight = 2
	s.start("large", d.program)
}

func (d drawing) scaleDown(s *service) {
	for _, old := range s.running(d.workers+1, d.program)[:d.changed] {
		time.Sleep(d.gap)
		stop(old)
	}
}

func (d drawing) rolling(s *service) {
	for i, old := range s.running(d.workers, d.program) {
		s.start(fmt.Sprint("new-", i), d.program)
		time.Sleep(d.gap)
		stop(old)
	}
}

func (d drawing) restart(s *service) {
	for _, old := range s.running(d.workers, d.program)[:d.changed] {
		time.Sleep(d.gap)
		stop(old)
		time.Sleep(2 * time.Second)
		s.start(old.name, d.program)
	}
}

func (d drawing) death(s *service) {
	kill(s.running(d.workers, d.program)[0])
	time.Sleep(d.gap)
	s.start("new", d.program)
}
