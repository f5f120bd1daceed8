package sim

import (
	"fmt"
	"sync"
)

// Determinism runs each seed as often as rounds says, with so many jobs at once, and returns
// the hash of each seed. The error names the first seed of which two runs differ.
func Determinism(o Options, from, to uint64, rounds, jobs int) (map[uint64]string, error) {
	var mu sync.Mutex
	var broken error
	hashes, seeds := map[uint64]string{}, max(to+1, from)-from
	inParallel(jobs, uint64(max(rounds, 0))*seeds, func(i uint64) {
		run := o
		run.Seed = from + i%seeds
		hash := Run(run).Hash
		mu.Lock()
		defer mu.Unlock()
		if had, ok := hashes[run.Seed]; ok && had != hash && broken == nil {
			broken = fmt.Errorf("seed %d ended with hash %s and with hash %s", run.Seed, had, hash)
		}
		hashes[run.Seed] = hash
	})
	return hashes, broken
}
