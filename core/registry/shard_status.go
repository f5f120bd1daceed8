package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// TroubledWorker is a process that does not open the shards that it is given.
type TroubledWorker struct {
	MemberID, Process string
	// Unopened lists the shards that it has led for [core.SlowOpening] or more without opening them, sorted.
	Unopened    []string
	UnopenedFor time.Duration // the longest of those times
	// RetryIn is when it gets shards again, if it has failed more than once. Otherwise it is 0.
	RetryIn time.Duration
}

// TroubledWorkers lists the first n troubled workers at wallNs, a time in Unix nanoseconds. Those with unopened shards come first.
func (g *Registry) TroubledWorkers(n int, wallNs int64) []TroubledWorker {
	unopened := map[uint64]TroubledWorker{}
	for _, id := range core.SortedKeysWhere(g.opening, func(sc *scope) bool { return sc.openingFor(wallNs) >= core.SlowOpening }) {
		sc := g.opening[id]
		w := unopened[sc.Leader]
		unopened[sc.Leader] = TroubledWorker{Unopened: append(w.Unopened, id), UnopenedFor: max(w.UnopenedFor, sc.openingFor(wallNs))}
	}
	var stalled, paused []TroubledWorker
	for _, s := range g.state.Sessions {
		w, isStalled := unopened[s.Id]
		w.RetryIn = g.process(g.sessions[core.SessionID(s.Id)], wallNs).NextTry()
		if !isStalled && w.RetryIn == 0 {
			continue
		}
		if w.MemberID, w.Process = s.MemberId, g.sessions[core.SessionID(s.Id)].name; isStalled {
			stalled = append(stalled, w)
		} else {
			paused = append(paused, w)
		}
	}
	all := mergeProcesses(slices.Concat(stalled, paused))
	return all[:min(len(all), n)]
}

// mergeProcesses lists each process once. A restart has two sessions until the earlier one expires.
func mergeProcesses(sessions []TroubledWorker) (all []TroubledWorker) {
	at := map[string]int{}
	for _, w := range sessions {
		id := core.ProcessID(w.MemberID, w.Process)
		i, listed := at[id]
		if !listed {
			at[id] = len(all)
			all = append(all, w)
			continue
		}
		first := &all[i]
		first.Unopened = append(first.Unopened, w.Unopened...)
		slices.Sort(first.Unopened)
		first.UnopenedFor, first.RetryIn = max(first.UnopenedFor, w.UnopenedFor), max(first.RetryIn, w.RetryIn)
	}
	return all
}
