package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// A worker that takes long to open a shard may be slow or hung, and the registry cannot tell which. It keeps its first step for
// as long as it likes, and operators are told.

// muchSlower is how many times longer than another worker a stalled one must take before that worker gets its shards.
const muchSlower = 4

// stalled reports whether a session has long been opening a shard of the same set as sc.
func (g *Registry) stalled(s *session, sc *scope, wallNs int64) bool {
	since := g.shareOf(s, sc).openingSince
	return len(since) > 0 && time.Duration(wallNs-since[0]) >= core.SlowOpening
}

// hangs reports whether a session has been stalled for much longer than any shard has taken it. The shards that it opened earlier
// then earn it nothing, because its database may have gone since.
func (g *Registry) hangs(s *session, sc *scope, wallNs int64) bool {
	return g.stalled(s, sc, wallNs-muchSlower*s.SlowestOpenNs)
}

// rescue plans moves of the shards that stalled workers have beyond their first steps, and returns the other scopes. A worker
// gets those in a cold start, before it is found to hang, or while no healthy one has room.
func (f *forecast) rescue(scopes []*scope, failed unfit, move func(leadership)) []*scope {
	g, ballot := f.g, f.ballot()
	return slices.DeleteFunc(scopes, func(sc *scope) bool {
		late := sc.openingFor(f.wallNs) - core.SlowOpening
		if late < 0 || !g.pooled(sc) {
			return false
		}
		if !g.hangs(sc.leader, sc, f.wallNs) || g.shareOf(sc.leader, sc).opening+f.loads[loadKey{sc.leader, sc.set}] <= firstMoves {
			return false
		}
		taker := ballot.best(sc, failed.orLeader(sc).or(func(s *session) bool {
			return g.shareOf(s, sc).open() == 0 || s.SlowestOpenNs == 0 || time.Duration(s.SlowestOpenNs) > late/muchSlower ||
				g.stalled(s, sc, f.wallNs)
		}))
		if taker.mayFollow() {
			f.loads.add(sc.leader, sc, -1)
			move(leadership{scope: sc, taker: taker})
		}
		return taker.mayFollow()
	})
}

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
		if s.Failures > 1 {
			w.RetryIn = pauseLeft(s, wallNs)
		}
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
