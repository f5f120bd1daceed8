//go:build compat && linux

package compat_test

import (
	"fmt"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// firstHoldersSeed begins the seeds in which the registry does not fail, but functions are slow, stopped or paused. Four in a row cover each registry.
const firstHoldersSeed = 3000

// slowWork is the time, in seconds, that such a function takes. It outlasts the 30 s after which a client reports it as stuck.
const slowWork = 35

func holdersTrouble(n int) (trouble, storeserver.Kind) {
	return trouble{name: "holders", play: (*trial).holders, settings: "rebalanceInterval: 1s\n"}, faultRegistries[n%len(faultRegistries)]
}

// holders lets another process wait for what one process in each language holds with default options: one of several locks,
// which invites rebalancing, a lock that ignores its cancellation, a job that ignores a drain, and shards that are slow to close.
// It leaves out omnirelay run, which holds one scope and kills its command.
func (r *trial) holders() {
	var holders, waiters []*player
	for _, l := range []language{goSDK, pythonPackage, nodePackage} {
		holders, waiters = append(holders, r.readyPlayer(l, false)), append(waiters, r.readyPlayer(l, false))
	}
	var held []*record
	var drained []string
	for _, a := range holders {
		for n := range 3 {
			held = append(held, a.do(order{Scope: fmt.Sprint(a.name, "/lock-", n), Work: slowWork}))
		}
		drained = append(drained, a.name+"/drained", a.name+"/asked")
		held = append(held,
			a.do(order{Scope: a.name + "/asked", Work: slowWork, Deaf: true}),
			a.do(order{Scope: a.name + "/cancelled", Work: slowWork, Deaf: true, Cancel: 1.5}),
			a.do(order{Scope: a.name + "/drained", Key: "k", Work: slowWork, Deaf: true}),
			a.do(order{Scope: a.name + "-call", Shard: "call", Work: slowWork}),
			a.do(order{Scope: a.name + "-lost", Shard: "lost", Work: slowWork}))
	}
	r.await("began", held...)
	r.fault(judge.Cordon, "", func() { // no function that listens is drained
		r.omnirelay(r.source, append([]string{"mesh", "scopes", "cordon", "--no-wait"}, drained...)...)
		r.pause(1)
		r.omnirelay(r.source, append([]string{"mesh", "scopes", "uncordon"}, drained...)...)
	})
	for i, a := range holders {
		waiters[i].do(order{Scope: a.name + "/lock-0"})
		waiters[i].do(order{Scope: a.name + "/cancelled"})
		waiters[i].do(order{Scope: a.name + "/drained", Key: "k"})
		waiters[i].do(order{Scope: a.name + "-call", Shard: "call"})
		waiters[i].do(order{Scope: a.name + "-lost", Shard: "lost"})
	}
	began := time.Now()
	r.stoppedJobs(holders)
	r.pausedLocks(waiters)
	time.Sleep(time.Until(began.Add(seconds(slowWork) - stuckAfter/2))) // the trial would take so long a silence for stuck calls
}

// stoppedJobs cancels jobs whose functions return normally, early or with their work done.
func (r *trial) stoppedJobs(players []*player) {
	var stopped []*record
	for _, a := range players {
		orders := []order{{Quiet: "lease"}, {Quiet: "own"}, {Deaf: true, Finish: true}}
		if a.language == pythonPackage {
			orders = append(orders, order{Quiet: "lease", Style: "asyncio"})
		}
		for n, o := range orders {
			o.Scope, o.Key, o.Work, o.Cancel = fmt.Sprint(a.name, "/stopped-", n), "k", 5, 3
			stopped = append(stopped, a.do(o))
		}
	}
	r.await("returned", stopped...)
}

// pausedLocks pauses a holder in each language until a waiter has had its lock.
func (r *trial) pausedLocks(waiters []*player) {
	var holders []*player
	for _, waiter := range waiters {
		holders = append(holders, r.readyPlayer(waiter.language, false))
	}
	var entered []*record
	from := time.Now()
	for i, a := range holders {
		scope := a.name + "/paused"
		r.await("began", a.do(order{Scope: scope, Work: 2, Deaf: true}))
		a.signal(syscall.SIGSTOP)
		entered = append(entered, waiters[i].do(order{Scope: scope}))
	}
	r.await("returned", entered...)
	r.pause(1) // the judge takes a shorter overlap for a late report
	for i, a := range holders {
		a.signal(syscall.SIGCONT)
		r.faults = append(r.faults, fault{judge.Pause, entered[i].Scope, from, time.Now()})
	}
}
