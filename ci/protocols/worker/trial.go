package main

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/ci/protocols/switches"
	"github.com/omnirelay/leadership/core/registry"
)

// trial is a log that can be replayed with changes.
type trial struct {
	recorded.Log
	differs map[int]int // by switch, the number of strides until it first changes a value
	cost    int         // conditions that an unchanged replay evaluates
}

// newTrial gives a log the digests of the unchanged working tree.
func newTrial(l recorded.Log) (*trial, error) {
	t := &trial{Log: l, differs: map[int]int{}}
	switches.Set(math.MaxInt)
	err := t.Record(func() {
		for _, n := range switches.Differed() {
			t.differs[n] = len(t.Digests)
		}
	})
	t.cost = math.MaxInt - switches.Left()
	return t, err
}

// readTrials returns the recorded logs of a protocol, cheapest first. It fails unless they replay without a change.
func readTrials(protocol uint32) (trials []*trial, _ error) {
	logs, err := recorded.Read(recorded.Path(".", protocol))
	if err != nil {
		return nil, err
	}
	for _, l := range logs {
		if err := l.Replay(func([]*registry.Outcome) {}); err != nil {
			return nil, err
		}
		t, err := newTrial(l)
		if err != nil {
			return nil, err
		}
		trials = append(trials, t)
	}
	slices.SortStableFunc(trials, func(a, b *trial) int { return a.cost - b.cost })
	return trials, nil
}

// failsAfter returns the number of strides that make a replay with some changes fail, or 0 if it passes.
func (t *trial) failsAfter(changes ...int) (strides int) {
	switches.Set(50*t.cost+1_000_000, changes...)
	defer func() {
		if switches.Set(math.MaxInt); recover() != nil {
			strides++
		}
	}()
	if t.Replay(func([]*registry.Outcome) { strides++ }) == nil {
		return 0
	}
	return strides
}

// notices returns those of some changes that fail the replay, each with the strides that this takes. Most replays pass, so it tries
// the changes in groups. It can therefore miss a change that another one hides.
func (t *trial) notices(changes []int) map[int]int {
	const groupSize = 16
	found := map[int]int{}
	var try func(group []int)
	try = func(group []int) {
		switch strides := t.failsAfter(group...); {
		case strides == 0:
		case len(group) == 1:
			found[group[0]] = strides
		default:
			try(group[:len(group)/2])
			try(group[len(group)/2:])
		}
	}
	changes = slices.DeleteFunc(slices.Clone(changes), func(n int) bool { return t.differs[n] == 0 })
	// Neighbours in the source hide each other most often.
	rand.New(rand.NewPCG(uint64(t.cost), 0)).Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	for group := range slices.Chunk(changes, groupSize) {
		try(group)
	}
	return found
}
