package shards

import (
	"cmp"
	"slices"
)

// firstStep is how many shards the cluster moves to a worker that has opened none.
const firstStep = 2

// tryUnproven limits each unproven worker to a first step of the shards whose calls would be missed least.
func tryUnproven(l Loads, workers []*bin, band float64) {
	for _, to := range workers {
		if !to.unproven {
			continue
		}
		for n := min(firstStep, to.room); n > 0 && !to.waits; n-- {
			if from, s := smallestFor(to, l, workers, band); from != nil {
				s.loading = s.loading && l.Shards[s.number].FormerOwner == to.name // a former shard returns after its load
				from.give(to, s)
			}
		}
		if to.waits = true; !to.onTime {
			to.room = 0
		}
	}
}

// tryOtherShards replaces a failing worker's one assignment if that could not be prepared, because the shard may be the cause.
func tryOtherShards(l Loads, workers []*bin, band float64, wanted map[int]string) {
	for _, to := range workers {
		if to.retry.failedPrepares == 0 {
			continue
		}
		if from, s := smallestFor(to, l, workers, band); from != nil && !s.loading && !to.waits && s.failedPrepares < to.retry.failedPrepares {
			from.shards = slices.DeleteFunc(from.shards, func(other item) bool { return other.number == s.number })
			wanted[to.retry.number], wanted[s.number] = l.Shards[to.retry.number].Worker, to.name
		}
	}
}

// smallestFor returns a worker's smallest former shard, or else the smallest shard of the workers that are over band above it.
// Of those, it prefers the unopened shards of a failover. Shards that could not be prepared come last.
func smallestFor(to *bin, l Loads, workers []*bin, band float64) (giver *bin, best item) {
	const own, ownButLoading, unopened, foreign = 0, 1, 2, 3
	rank := func(s item) int {
		switch {
		case l.Shards[s.number].FormerOwner != to.name && s.unassigned:
			return unopened
		case l.Shards[s.number].FormerOwner != to.name:
			return foreign
		case s.loading:
			return ownButLoading
		}
		return own
	}
	for _, from := range workers {
		for _, s := range from.shards {
			due := !from.unproven && len(from.shards) > 1 && (rank(s) < unopened || (!s.loading || s.unassigned) && from.level()-to.level() > band)
			if due && (giver == nil || cmp.Or(s.failedPrepares-best.failedPrepares, rank(s)-rank(best), compareItems(s, best)) < 0) {
				giver, best = from, s
			}
		}
	}
	return giver, best
}

// returnToOwners gives shards back to their former owners, as far as that leaves an owner at most limit above the giver.
func returnToOwners(l Loads, workers []*bin, limit float64) {
	byName := map[string]*bin{}
	for _, w := range workers {
		byName[w.name] = w
	}
	for _, from := range workers {
		for _, s := range slices.Clone(from.shards) {
			shard := l.Shards[s.number]
			to := byName[shard.FormerOwner]
			if to != nil && to != from && to.room > 0 && !shard.FailedSlowly && (to.load+s.load)/to.weight-(from.load-s.load)/from.weight <= limit {
				from.give(to, s)
			}
		}
	}
}
