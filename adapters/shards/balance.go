package shards

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	// tolerance is the difference between two workers' loads that starts moves, as a share of the mean load.
	tolerance = 0.25
	// noise is that difference at low loads, in square roots of the mean. Random arrivals alone seldom exceed it.
	noise = 2.5
	// Balance takes shards over from the cluster at a mean load of busy, and returns them below quiet. At such loads, chance
	// would explain even an idle worker.
	busy, quiet = 4, 2
	// slowness is how many times longer than at the median worker the calls of a slow worker take.
	slowness = 2
	// longestSilence is how long a worker may fail to report before all shards return to the cluster.
	longestSilence = 30 * time.Second
)

// Balance returns the assignments that even out the workers' loads in proportion to their weights, as process names by
// shard. An empty name returns a shard to the cluster, which balances by number.
//
// It moves shards only if two workers differ by more than a quarter of the mean load, or at low loads by more than
// chance explains. It then halves that difference with few moves, as far as the sizes of the shards allow. The result
// also assigns every other shard that has load to its present worker, because the cluster would otherwise move it. Once
// the moves are done, the same loads give an empty result.
//
// Balance keeps an assignment only while it knows better than the cluster. It returns the shards that are [Shard.Held]
// or whose owners are not in l.Workers. It returns all shards if the service is nearly idle, or if a worker has not
// reported for 30 s.
//
// A new worker first gets two small shards, in case it is broken.
// A shard returns to its [Shard.FormerOwner] if the loads stay even. A worker gets more shards only after it has opened the
// previous ones, and none beyond its capacity or while the cluster holds it back. It gets none while it
// is busier than the median worker and its calls take over twice as long, because its callers may be waiting for it. If it fails
// to take shards, it keeps one assignment, which the cluster retries less and less often, and gets no others meanwhile. After a
// failed Prepare, that assignment changes to another shard.
//
// Balance does not move a shard that its assignee is preparing or opening. Other unopened shards, such as those of a failover, leave a
// busy worker before its open ones. A slow worker keeps its share and its queued moves while it is [Process.OnTime].
func Balance(l Loads) map[int]string {
	wanted := place(l)
	plan := map[int]string{}
	for number, s := range l.Shards {
		if wanted[number] != s.assignee() {
			plan[number] = wanted[number]
		}
	}
	return plan
}

// place returns the assignee of each shard that is to have one.
func place(l Loads) map[int]string {
	wanted := map[int]string{}
	workers, mean := group(l, wanted)
	if !informed(l, mean) {
		return nil
	}
	band := max(tolerance*mean, noise*math.Sqrt(mean))
	tryOtherShards(l, workers, band, wanted)
	tryUnproven(l, workers, band)
	returnToOwners(l, workers, band/2)
	for limit := band; improve(workers, limit, band/2); {
		limit = band / 2
	}
	for _, w := range workers {
		for _, s := range w.shards {
			switch now := l.Shards[s.number]; {
			case s.unassigned && (s.loading || s.waits): // the cluster has begun this load, and may still find a quicker worker
			case s.loading, s.waits:
				wanted[s.number] = now.Worker
			default:
				wanted[s.number] = w.name
			}
		}
	}
	return wanted
}

// informed reports whether the loads say more about the service than the numbers of shards do.
func informed(l Loads, mean float64) bool {
	if slices.ContainsFunc(l.Processes, func(p Process) bool { return p.Eligible && p.Silent > longestSilence }) {
		return false
	}
	return mean >= busy || mean >= quiet && slices.ContainsFunc(l.Shards, func(s Shard) bool { return s.assignee() != "" })
}

// bin is a worker in a plan.
type bin struct {
	name     string
	weight   float64 // the mean is 1
	load     float64
	shards   []item // those that may move, by rising load
	room     int    // how many shards it can be given
	waits    bool   // it must first open other shards, so further moves to it only reserve its share
	onTime   bool
	failing  bool
	retry    item // the failed shard that stays assigned to it, if any
	unproven bool
	heldBack string // why the cluster holds it back, if it does
}

func (b *bin) level() float64 { return b.load / b.weight }

// stepIsFull reports whether the cluster holds a worker back only from further shards.
func (b *bin) stepIsFull() bool {
	return b.heldBack == "opening" || b.heldBack == "queued" || b.isLoading()
}

// isLoading reports whether the cluster holds a worker back only until it has finished loads that do not seem to hang.
func (b *bin) isLoading() bool {
	return b.onTime && (b.heldBack == "opening" || b.heldBack == "stalled")
}

// gap is twice the load that must move to another worker to bring both to the same level.
func (b *bin) gap(to *bin) float64 { return 2 * (b.level() - to.level()) / (1/b.weight + 1/to.weight) }

// item is a shard that has load.
type item struct {
	number          int
	load            float64
	failedPrepares  int
	queued, loading bool // its move has not begun; it is being prepared or opened
	unassigned      bool // the cluster began that load, as in a failover, so it may wait behind many others
	waits           bool // its move is left to a later plan
}

// cost orders shards by what moving them would waste.
func (s item) cost() int {
	if s.queued || s.unassigned {
		return -1
	}
	return s.failedPrepares
}

func compareItems(a, b item) int {
	return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.number, b.number))
}

// emptyBins returns the workers in order and by name.
func emptyBins(l Loads) (workers []*bin, byName map[string]*bin) {
	byName = map[string]*bin{}
	for _, name := range l.Workers {
		if byName[name] == nil {
			byName[name] = &bin{name: name, weight: 1, room: math.MaxInt}
			workers = append(workers, byName[name])
		}
	}
	slow := slowAmong(l.Processes)
	for _, p := range l.Processes {
		if w := byName[p.Name]; w != nil {
			w.weight, w.room = float64(max(p.Weight, 1)), cmp.Or(core.CapacityOf(p.Labels), w.room)
			w.heldBack, w.unproven, w.onTime = p.HeldBack, p.Unproven, p.OnTime
			if w.waits = w.isLoading(); slow(p) || p.HeldBack != "" && !w.waits {
				w.room = 0
			}
		}
	}
	sum := 0.0
	for _, w := range workers {
		sum += w.weight
	}
	for _, w := range workers {
		w.weight *= float64(len(workers)) / sum
	}
	return workers, byName
}

// slowAmong returns a test for the workers whose load is low only because they answer slowly.
func slowAmong(all []Process) func(Process) bool {
	all = slices.DeleteFunc(slices.Clone(all), func(p Process) bool { return p.Calls == 0 })
	if len(all) == 0 {
		return func(Process) bool { return false }
	}
	slices.SortFunc(all, func(a, b Process) int { return cmp.Compare(a.Busy/a.Calls, b.Busy/b.Calls) })
	median := all[(len(all)-1)/2]
	return func(p Process) bool {
		return p.Busy > median.Busy && p.Busy*median.Calls > slowness*median.Busy*p.Calls
	}
}

// group returns the workers with their shards, and their mean load. It adds the assignments that stay as they are to kept.
func group(l Loads, kept map[int]string) (workers []*bin, mean float64) {
	workers, byName := emptyBins(l)
	items := make([]item, len(l.Shards))
	for number, s := range l.Shards {
		loading := s.Opening && !s.Queued
		items[number] = item{
			number: number, load: s.Load, failedPrepares: s.FailedPrepares, queued: s.Queued, loading: loading, unassigned: loading && s.assignee() != s.Worker,
		}
	}
	slices.SortFunc(items, compareItems)
	for _, it := range items {
		s := l.Shards[it.number]
		w, failed := byName[s.Worker], byName[s.Assignee]
		if w != nil {
			w.load, w.room, w.waits = w.load+s.Load, w.room-1, w.waits || s.Opening
			mean += s.Load / float64(len(workers))
		}
		switch {
		case s.Held:
		case s.Failed && failed != nil && !failed.failing: // its smallest shard shows when the worker has recovered
			kept[it.number], failed.retry, failed.failing, failed.room = s.Assignee, it, true, 0
		case w == nil, w.heldBack != "" && !w.stepIsFull() && s.Opening: // the cluster knows best what to do about a shard that is not being opened
		case s.Load > 0:
			w.shards = append(w.shards, it)
		case s.assignee() == s.Worker: // a new coordinator may not know the load yet
			kept[it.number] = s.Worker
		}
	}
	keepRetries(l, items, byName, kept)
	return workers, mean
}

// keepRetries keeps the smallest assignment of each failing worker that has no failed shard because its retry has begun.
// The workers are listed before the shards, and perhaps by another clock, so such a worker can still appear held back.
func keepRetries(l Loads, items []item, byName map[string]*bin, kept map[int]string) {
	for _, it := range items {
		s := l.Shards[it.number]
		if w := byName[s.Worker]; w != nil && w.heldBack == "failing" && !w.failing && s.Opening && !s.Held && s.assignee() == w.name {
			kept[it.number], w.failing = w.name, true
		}
	}
}

// improve relieves the busiest worker that can be relieved and is more than limit above the idlest. It reports whether
// there was one. Every step lowers the sum of the squared loads per weight, so steps cannot go round in circles, and it
// does so by a margin, so noise does not undo them.
func improve(workers []*bin, limit, margin float64) bool {
	slices.SortStableFunc(workers, func(a, b *bin) int { return cmp.Compare(a.level(), b.level()) })
	idlest := slices.IndexFunc(workers, func(w *bin) bool { return w.room > 0 })
	for i, from := range slices.Backward(workers) {
		if idlest < 0 || from.level()-workers[idlest].level() <= limit {
			break
		}
		if len(from.shards) == 0 {
			continue
		}
		if from.shed(workers[idlest], margin) || slices.ContainsFunc(workers[:i], func(to *bin) bool { return from.exchange(to, margin) }) {
			return true
		}
	}
	return false
}

// shed moves one shard, if that leaves two workers closer by a margin. Of the cheapest, it takes the one that brings them closest.
func (b *bin) shed(to *bin, margin float64) bool {
	gap := b.gap(to)
	fitting, _ := slices.BinarySearchFunc(b.shards, item{load: gap - margin}, compareItems)
	var best *item
	for i := range fitting {
		s := &b.shards[i]
		if (!s.loading || s.unassigned) && (best == nil || s.cost() < best.cost() || s.cost() == best.cost() && math.Abs(s.load-gap/2) < math.Abs(best.load-gap/2)) {
			best = s
		}
	}
	if best != nil {
		best.loading = false
		b.give(to, *best)
	}
	return best != nil
}

// exchange trades a worker's smallest shard, which is too large to shed, for smaller shards of another worker.
func (b *bin) exchange(with *bin, margin float64) bool {
	if b.waits || with.waits || with.room <= 0 || b.shards[0].loading || b.shards[0].failedPrepares > 0 { // half of an exchange would do harm
		return false
	}
	gap, given := b.gap(with), b.shards[0]
	if given.load-with.load >= gap-margin { // not even all of the other's shards would do
		return false
	}
	net := given.load
	var taken []item
	for _, s := range slices.Backward(with.shards) {
		if net >= gap-margin && net-s.load > margin && !s.loading && s.failedPrepares == 0 {
			taken, net = append(taken, s), net-s.load
		}
	}
	if net >= gap-margin || len(taken) > max(b.room, 0) {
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
	s.waits = to.waits
	b.shards, b.load = slices.Delete(b.shards, i, i+1), b.load-s.load
	to.shards, to.load = slices.Insert(to.shards, j, s), to.load+s.load
	to.room--
}
