package shards

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// dealt returns shards with these loads, dealt out to the workers in turn.
func dealt(workers int, loads ...float64) Loads {
	var l Loads
	for i := range workers {
		l.Workers = append(l.Workers, fmt.Sprint("w", i))
	}
	for i, load := range loads {
		l.Shards = append(l.Shards, Shard{Worker: l.Workers[i%workers], Load: load})
	}
	return l
}

// zipf returns loads in random order, where the k-th largest is proportional to 1/k^s.
func zipf(r *rand.Rand, count int, s, total float64) []float64 {
	loads, sum := make([]float64, count), 0.0
	for i, rank := range r.Perm(count) {
		loads[i] = math.Pow(float64(rank+1), -s)
		sum += loads[i]
	}
	for i := range loads {
		loads[i] *= total / sum
	}
	return loads
}

// rebalance applies the result of Balance, and counts the shards that it moves.
func rebalance(l Loads) (moves int) {
	for shard, worker := range Balance(l) {
		if l.Shards[shard].Worker != worker {
			moves++
		}
		l.Shards[shard].Worker, l.Shards[shard].Assigned = worker, true
	}
	return moves
}

func busiest(l Loads) (load, mean float64) {
	sums := map[string]float64{}
	for _, s := range l.Shards {
		sums[s.Worker] += s.Load
		load, mean = max(load, sums[s.Worker]), mean+s.Load/float64(len(l.Workers))
	}
	return load, mean
}

func TestBalanceEvensOutSkewedLoadsAndThenRests(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		workers := 2 + r.IntN(30)
		loads := zipf(r, workers*(10+r.IntN(40)), 0.3+r.Float64(), 1000*float64(workers))
		l := dealt(workers, loads...)
		moves := rebalance(l)
		if load, mean := busiest(l); load > max(1.3*mean, slices.Max(loads)*1.001) {
			t.Errorf("%d workers, %d shards: the busiest has %.0f; the mean is %.0f and the largest shard %.0f",
				workers, len(loads), load, mean, slices.Max(loads))
		}
		if moves > len(loads)/2 {
			t.Errorf("%d of %d shards moved", moves, len(loads))
		}
		if again := Balance(l); len(again) > 0 {
			t.Errorf("the same loads give the further assignments %v", again)
		}
	}
}

func TestBalanceMovesFewShards(t *testing.T) {
	small := slices.Repeat([]float64{50}, 12)
	for name, tt := range map[string]struct {
		on       map[string][]float64
		moves    int
		mostLoad float64
	}{
		"within the tolerance":  {map[string][]float64{"a": {500, 500, 100}, "b": {900}}, 0, 1100},
		"explained by chance":   {map[string][]float64{"a": {2, 2, 2}, "b": {2}}, 0, 6},
		"one move is enough":    {map[string][]float64{"a": {10, 10, 300, 1000}, "b": {700}}, 1, 1020},
		"one shard is too much": {map[string][]float64{"a": {5000}, "b": {100}}, 0, 5000},
		"a new worker":          {map[string][]float64{"a": small, "b": small, "c": nil}, 7, 450},
		"only large shards":     {map[string][]float64{"a": {500, 500}, "b": small}, 6, 850},
		"no load":               {map[string][]float64{"a": {0, 0}, "b": nil}, 0, 0},
		"no workers":            {nil, 0, 0},
	} {
		var l Loads
		for worker, loads := range tt.on {
			l.Workers = append(l.Workers, worker)
			for _, load := range loads {
				l.Shards = append(l.Shards, Shard{Worker: worker, Load: load})
			}
		}
		moves := rebalance(l)
		if load, _ := busiest(l); moves != tt.moves || load != tt.mostLoad {
			t.Errorf("%s: %d moves leave the busiest worker with %v, want %d and %v", name, moves, load, tt.moves, tt.mostLoad)
		}
	}
}

func TestBalanceAssignsOnlyLoadedShardsOfKnownWorkers(t *testing.T) {
	plan := Balance(Loads{Workers: []string{"a"}, Shards: []Shard{
		{Worker: "a", Load: 9}, {Worker: "a", Load: 9, Assigned: true}, {Worker: "a"}, {Worker: "gone", Load: 9}, {},
	}})
	if len(plan) != 1 || plan[0] != "a" {
		t.Errorf("got %v, want only shard 0 on a", plan)
	}
}

func TestBalanceRespectsWhatTheClusterKnows(t *testing.T) {
	on := func(worker string, load float64) Shard { return Shard{Worker: worker, Load: load, Assignee: worker} }
	four := slices.Clip(slices.Repeat([]Shard{on("a", 100)}, 4))
	moving := func(load float64) Shard { return Shard{Worker: "b", Load: load, Assignee: "b", Opening: true} }
	heldBack := func(why string) Process { return Process{Process: client.Process{HeldBack: why}} }
	for name, tt := range map[string]struct {
		shards []Shard
		b      Process
		want   map[int]string
	}{
		"a worker that serves":  {append(four, on("b", 1)), Process{}, map[int]string{0: "b", 1: "b"}},
		"a new worker":          {four, Process{}, map[int]string{0: "b", 1: "b"}},
		"a small worker":        {four, Process{Process: client.Process{Labels: map[string]string{"shard-capacity": "1"}}}, map[int]string{0: "b"}},
		"a worker that opens":   {append(four, Shard{Worker: "b", Load: 1, Assignee: "b", Opening: true}), Process{}, nil},
		"a larger worker":       {append(four, on("b", 1)), Process{Process: client.Process{Weight: 3}}, map[int]string{0: "b", 1: "b", 2: "b"}},
		"a long silent worker":  {four[:2], Process{Process: client.Process{Eligible: true}, Silent: time.Minute}, map[int]string{0: "", 1: ""}},
		"a nearly idle service": {[]Shard{on("a", 1), {Worker: "a", Load: 1}}, Process{}, map[int]string{0: ""}},
		"a held shard":          {[]Shard{{Worker: "a", Load: 99, Assignee: "b", Held: true}, on("a", 99)}, Process{}, map[int]string{0: "", 1: "b"}},
		"an assignee that left": {[]Shard{on("a", 99), {Worker: "b", Assignee: "gone"}, on("mute", 9)}, Process{}, map[int]string{1: "", 2: ""}},
		"a worker that failed": {append(four, Shard{Worker: "a", Load: 9, Assignee: "b", Failed: true}, Shard{Worker: "a", Load: 1, Assignee: "b", Failed: true}),
			Process{}, map[int]string{4: "a"}},
		"a worker that failed and opens": {append(four, Shard{Worker: "a", Load: 9, Assignee: "b", Failed: true}, Shard{Worker: "b", Load: 1, Opening: true}),
			Process{}, nil},
		"a worker that failed and serves": {append(four, Shard{Worker: "a", Load: 9, Assignee: "b", Failed: true}, Shard{Worker: "b", Load: 1}),
			Process{}, map[int]string{5: "b"}},
		"a retry that has just begun":   {append(four, moving(1)), heldBack("failing"), nil},
		"two moves to a failing worker": {append(four, moving(9), moving(1)), heldBack("failing"), map[int]string{4: ""}},
		"moves that fill a step":        {append(four, moving(9), moving(1)), heldBack("opening"), nil},
		"moves to a young worker":       {append(four, moving(9), moving(1)), heldBack("queued"), nil},
		"a move to a stalled worker":    {append(four, moving(1)), heldBack("stalled"), map[int]string{4: ""}},
		"a move to a slow worker":       {append(four, moving(1)), Process{Process: client.Process{HeldBack: "stalled"}, OnTime: true}, nil},
		"a load at the busier worker":   {[]Shard{{Worker: "a", Load: 99, Assignee: "a", Opening: true}, on("a", 99)}, Process{}, map[int]string{1: "b"}},
		"a queued move":                 {[]Shard{on("a", 99), {Worker: "a", Load: 99, Assignee: "a", Opening: true, Queued: true}}, Process{}, map[int]string{1: "b"}},
		"a failed Prepare": {append(four, Shard{Worker: "a", Load: 9, Assignee: "b", Failed: true, FailedPrepares: 1}),
			heldBack("failing"), map[int]string{0: "b", 4: "a"}},
		"an earlier failed Prepare": {[]Shard{{Worker: "a", Load: 99, Assignee: "a", FailedPrepares: 1}, on("a", 99)}, Process{}, map[int]string{1: "b"}},
		"a move beside a failed shard": {append(four, moving(1), Shard{Worker: "a", Load: 9, Assignee: "b", Failed: true}),
			heldBack("failing"), map[int]string{4: ""}},
	} {
		tt.b.Name = "b"
		if got := Balance(Loads{Workers: []string{"a", "b"}, Shards: tt.shards, Processes: []Process{tt.b}}); !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// The loads are those that a coordinator measures when requests arrive at random, at constant rates.
func TestBalanceDoesNotFollowNoise(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, perWorker := range []float64{5, 100, 10_000} {
		rates := zipf(r, 128, 1, 8*perWorker)
		l, late := dealt(8, rates...), 0
		for round := range 660 {
			for i, rate := range rates {
				l.Shards[i].Load += (max(0, rate+r.NormFloat64()*math.Sqrt(rate)) - l.Shards[i].Load) / averaged
			}
			if moves := rebalance(l); round >= 60 {
				late += moves
			}
		}
		t.Logf("%v requests per worker and second: %d moves in ten minutes", perWorker, late)
		if late > 20 {
			t.Error("want at most 20")
		}
	}
}

// Workers with one hot shard cannot be relieved, and each step of a plan must find that out cheaply. The reference is a plan
// without steps, so the machine's speed does not matter.
func TestHotShardsDoNotMakeBalanceSlow(t *testing.T) {
	l := dealt(125, zipf(rand.New(rand.NewPCG(1, 1)), 2500, 0.7, 1e6)...)
	fastest := func() time.Duration {
		least := time.Hour
		for range 5 {
			began := time.Now()
			Balance(l)
			least = min(least, time.Since(began))
		}
		return least
	}
	uneven := fastest()
	rebalance(l)
	if even := fastest(); uneven > 20*max(even, time.Millisecond) {
		t.Errorf("a plan takes %v, but only %v once the loads are even", uneven, even)
	}
}
