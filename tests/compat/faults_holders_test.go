//go:build compat && linux

package compat_test

import (
	"fmt"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// firstHoldersSeed begins the seeds in which nothing fails, but functions are slow. Four in a row cover each registry.
const firstHoldersSeed = 3000

// slowWork is the time, in seconds, that such a function takes. It outlasts the 30 s after which a client reports it as stuck.
const slowWork = 35

func holdersTrouble(n int) (trouble, storeserver.Kind) {
	return trouble{name: "holders", play: (*trial).holders, settings: "rebalanceInterval: 1s\n"}, faultRegistries[n%len(faultRegistries)]
}

// holders lets another process wait for what one process in each language holds with default options: one of several locks,
// which invites rebalancing, a lock that ignores its cancellation, and a job that ignores a drain. It leaves out omnirelay run,
// which holds one scope and kills its command.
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
		drained = append(drained, a.name+"/drained")
		held = append(held,
			a.do(order{Scope: a.name + "/cancelled", Work: slowWork, Deaf: true, Cancel: 1.5}),
			a.do(order{Scope: a.name + "/drained", Key: "k", Work: slowWork, Deaf: true}))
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
	}
	r.pause(slowWork - stuckAfter.Seconds()/2) // the trial would take so long a silence for stuck calls
}
