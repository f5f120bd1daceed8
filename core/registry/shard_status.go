package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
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
	all := troubledWorkers(g.state.Scopes, g.state.Sessions, wallNs, func(i int) time.Duration {
		return g.nextTry(g.sessions[core.SessionID(g.state.Sessions[i].Id)], wallNs)
	})
	return all[:min(len(all), n)]
}

// troubledWorkers lists all troubled workers. nextTry is given an index into sessions.
func troubledWorkers(scopes []*logpb.Scope, sessions []*logpb.Session, wallNs int64, nextTry func(int) time.Duration) []TroubledWorker {
	unopened := map[uint64]TroubledWorker{}
	for _, p := range scopes {
		if took := (&scope{Scope: p}).openingFor(wallNs); took >= core.SlowOpening {
			w := unopened[p.Leader]
			unopened[p.Leader] = TroubledWorker{Unopened: append(w.Unopened, p.Spec.Id), UnopenedFor: max(w.UnopenedFor, took)}
		}
	}
	var stalled, paused []TroubledWorker
	for i, s := range sessions {
		w, isStalled := unopened[s.Id]
		if w.RetryIn = nextTry(i); !isStalled && w.RetryIn == 0 {
			continue
		}
		slices.Sort(w.Unopened)
		if w.MemberID, w.Process = s.MemberId, core.ProcessName(s.Process, core.SessionID(s.Id)); isStalled {
			stalled = append(stalled, w)
		} else {
			paused = append(paused, w)
		}
	}
	return mergeProcesses(slices.Concat(stalled, paused))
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
