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
		for range min(firstStep, to.room) {
			if from, s := smallestFor(to, l, workers, band); from != nil && !to.opening {
				from.give(to, s)
			}
		}
		to.room = 0
	}
}

// smallestFor returns a worker's smallest former shard, or else the smallest shard of the workers that are over band above it.
func smallestFor(to *bin, l Loads, workers []*bin, band float64) (giver *bin, best item) {
	foreign := func(s item) int {
		if l.Shards[s.number].FormerOwner == to.name {
			return 0
		}
		return 1
	}
	for _, from := range workers {
		for _, s := range from.shards {
			due := !from.unproven && len(from.shards) > 1 && (foreign(s) == 0 || from.level()-to.level() > band)
			if due && (giver == nil || cmp.Or(foreign(s)-foreign(best), compareItems(s, best)) < 0) {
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
			to := byName[l.Shards[s.number].FormerOwner]
			if to != nil && to != from && to.room > 0 && (to.load+s.load)/to.weight-(from.load-s.load)/from.weight <= limit {
				from.give(to, s)
			}
		}
	}
}
