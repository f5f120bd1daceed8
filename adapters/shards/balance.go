package shards

import (
	"cmp"
	"math"
	"slices"
)

const (
	// tolerance is the difference between two workers' loads that starts moves, as a share of the mean load.
	tolerance = 0.25
	// noise is that difference at low loads, in square roots of the mean. Random arrivals alone seldom exceed it.
	noise = 2.5
)

// Loads is what a coordinator knows about the service at one moment.
type Loads struct {
	// Workers names the processes that report their load and can take shards, in sorted order.
	Workers []string
	// Shards is indexed by shard.
	Shards []Shard
}

// Shard is the place and the load of one shard.
type Shard struct {
	// Worker is the process that owns the shard, or that it is being handed to. It is empty if there is none.
	Worker string
	// Load is the recent average of what the owners passed to [Set.AddLoad], per second.
	Load float64
	// Assigned is true if this coordinator has assigned the shard to Worker.
	Assigned bool
}

// Balance returns the assignments that even out the workers' loads, as process names by shard.
//
// It moves shards only if two workers differ by more than a quarter of the mean load, or at low loads by more than
// chance explains. It then halves that difference with few moves, as far as the sizes of the shards allow. Applying the
// result and calling Balance again with the same loads gives an empty result.
//
// The result also assigns every other shard that has load to its present worker, unless it is assigned already. The
// cluster would otherwise move such shards to even out their number. Shards of processes that are not in l.Workers are
// left alone.
func Balance(l Loads) map[int]string {
	workers, mean := group(l)
	band := max(tolerance*mean, noise*math.Sqrt(mean))
	for limit := band; improve(workers, limit, band/2); {
		limit = band / 2
	}
	plan := map[int]string{}
	for _, w := range workers {
		for _, s := range w.shards {
			if was := l.Shards[s.number]; !was.Assigned || was.Worker != w.name {
				plan[s.number] = w.name
			}
		}
	}
	return plan
}

// bin is a worker in a plan.
type bin struct {
	name   string
	load   float64
	shards []item // by rising load
}

// item is a shard that has load.
type item struct {
	number int
	load   float64
}

func compareItems(a, b item) int {
	return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.number, b.number))
}

// group returns the workers with their shards, and their mean load.
func group(l Loads) (workers []*bin, mean float64) {
	byName := map[string]*bin{}
	for _, name := range l.Workers {
		if byName[name] == nil {
			byName[name] = &bin{name: name}
			workers = append(workers, byName[name])
		}
	}
	for number, s := range l.Shards {
		if w := byName[s.Worker]; w != nil && s.Load > 0 {
			w.shards, w.load = append(w.shards, item{number, s.Load}), w.load+s.Load
		}
	}
	for _, w := range workers {
		slices.SortFunc(w.shards, compareItems)
		mean += w.load / float64(len(workers))
	}
	return workers, mean
}

// improve relieves the busiest worker that can be relieved and is more than limit above the idlest. It reports whether
// there was one. Every step lowers the sum of the squared loads, so steps cannot go round in circles, and it does so by
// a margin, so noise does not undo them.
func improve(workers []*bin, limit, margin float64) bool {
	slices.SortStableFunc(workers, func(a, b *bin) int { return cmp.Compare(a.load, b.load) })
	for i, from := range slices.Backward(workers) {
		if from.load-workers[0].load <= limit {
			break
		}
		if len(from.shards) < 2 {
			continue
		}
		if from.shed(workers[0], margin) || slices.ContainsFunc(workers[:i], func(to *bin) bool { return from.exchange(to, margin) }) {
			return true
		}
	}
	return false
}

// shed moves the one shard that brings two workers closest together, if that leaves the receiver below the giver's former load.
func (b *bin) shed(to *bin, margin float64) bool {
	gap := b.load - to.load
	fitting, _ := slices.BinarySearchFunc(b.shards, item{load: gap - margin}, compareItems)
	if fitting == 0 {
		return false
	}
	b.give(to, slices.MinFunc(b.shards[:fitting], func(x, y item) int { return cmp.Compare(math.Abs(x.load-gap/2), math.Abs(y.load-gap/2)) }))
	return true
}

// exchange trades a worker's smallest shard, which is too large to shed, for smaller shards of another worker.
func (b *bin) exchange(with *bin, margin float64) bool {
	gap, given := b.load-with.load, b.shards[0]
	net := given.load
	var taken []item
	for _, s := range slices.Backward(with.shards) {
		if net >= gap-margin && net-s.load > margin {
			taken, net = append(taken, s), net-s.load
		}
	}
	if net >= gap-margin {
		return false
	}
	b.give(with, given)
	for _, s := range taken {
		with.give(b, s)
	}
	return true
}

func (b *bin) give(to *bin, s item) {
	i, _ := slices.BinarySearchFunc(b.shards, s, compareItems)
	j, _ := slices.BinarySearchFunc(to.shards, s, compareItems)
	b.shards, b.load = slices.Delete(b.shards, i, i+1), b.load-s.load
	to.shards, to.load = slices.Insert(to.shards, j, s), to.load+s.load
}
