//go:build compat && linux

package compat_test

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// firstFarSeed begins the seeds whose registry is far away. 16 in a row combine each round trip with each registry.
const firstFarSeed = 1000

func farTrouble(n int) (trouble, storeserver.Kind) {
	roundTrip := time.Duration([]int{300, 200, 100, 20}[n/len(faultRegistries)%4]) * time.Millisecond
	return trouble{name: fmt.Sprint("distance-", roundTrip), play: func(r *trial) { r.distance(roundTrip) }}, faultRegistries[n%len(faultRegistries)]
}

// timeoutLanguages have a timeout that ends only the wait.
var timeoutLanguages = []language{pythonPackage, nodePackage, meshRun}

// distance lets calls time out at every stage, while the registry is healthy but far away. A player beside the registry shows what
// they leave behind. The far ones take turns, because in direct mode their appends would keep conflicting.
func (r *trial) distance(roundTrip time.Duration) {
	farEnv := r.env
	r.env = r.nearEnv
	near := r.newPlayer(goSDK, false)
	r.await("began", near.do(order{Scope: "resident", Work: forever}))
	for _, p := range r.proxies {
		p.Delay(roundTrip)
	}
	r.env, r.roundTrip = farEnv, roundTrip
	if r.server != nil && r.server.Kind() == storeserver.Postgres && roundTrip > 200*time.Millisecond {
		r.ttl = 10 // as the manual advises, because renewals queue on the one connection
	}
	r.firstCalls(near)
	r.behindLeader(near)
	r.farSilence(near, r.laterCalls())
	r.env, r.roundTrip = r.nearEnv, 0
}

// trips returns the seconds of n round trips.
func (r *trial) trips(n float64) float64 { return n * r.roundTrip.Seconds() }

// script makes one call in a new process, which then exits.
func (r *trial) script(l language, o order) *record {
	o.Exit = true
	return r.newPlayer(l, l != meshRun).do(o)
}

// succeed locks the scope of some calls as soon as they have returned.
func (r *trial) succeed(near *player, calls ...*record) {
	r.await("returned", calls...)
	r.await("returned", near.do(order{Scope: calls[0].Scope}))
}

// firstCalls times out while processes connect or take a free scope. It also ends a running command with SIGTERM.
func (r *trial) firstCalls(near *player) {
	for _, l := range timeoutLanguages {
		for _, key := range []string{"k", ""} {
			o := order{Scope: fmt.Sprint(l, "/first", key), Key: key, Attempts: len(key), Timeout: 0.3 + r.trips(4+8*r.Float64()), Work: r.trips(1)}
			r.succeed(near, r.script(l, o))
		}
	}
	stopped := order{Scope: "stopped", Key: pick(r, "", "k"), Timeout: patient, Work: patient, Cancel: 1 + r.trips(20) + r.Float64()}
	r.succeed(near, r.script(meshRun, stopped))
}

// behindLeader times out shortly before the leader resigns, so that a candidacy that was left behind is elected.
func (r *trial) behindLeader(near *player) {
	for _, l := range []language{pythonPackage, nodePackage, meshRun, meshRun} {
		o := order{Scope: fmt.Sprint("led/", len(r.players)), Key: pick(r, "", "k"), Timeout: 1 + r.trips(r.between(8, 16))}
		leader := near.do(order{Scope: o.Scope, Key: "other", Work: o.Timeout + 1}) // rebalancing would move a lock
		r.await("began", leader)
		r.succeed(near, leader, r.script(l, o))
	}
}

// laterCalls ends the calls of connected processes at about the time of their takes.
func (r *trial) laterCalls() (crew []*player) {
	for _, l := range []language{goSDK, pythonPackage, nodePackage} {
		a := r.newPlayer(l, false)
		orders := []order{{Scope: a.name}}
		for n := range 4 {
			key := pick(r, "k", "k", "")
			o := order{Scope: fmt.Sprint(a.name, "/", n), Key: key, Attempts: len(key), Timeout: r.trips(r.between(0.2, 4))}
			if r.oneIn(4) {
				o.Cancel, o.Timeout = o.Timeout, patient
			}
			if l == pythonPackage {
				o.Style = pick(r, "", "asyncio")
			}
			orders = append(orders, o)
		}
		a.do(orders...)
		r.await("returned", r.finite()...)
		r.pause(r.trips(10))
		crew = append(crew, a)
	}
	return crew
}

// farSilence stops the traffic while calls are past their timeouts or wait behind a leader, and then starts new processes.
func (r *trial) farSilence(near *player, crew []*player) {
	r.await("began", near.do(order{Scope: "awaited", Key: "other", Work: 2 + r.trips(15)}))
	for _, a := range crew {
		a.do(order{Scope: "awaited", Timeout: 1 + r.trips(15)})
	}
	r.pause(r.trips(12))
	for _, a := range crew {
		a.do(order{Scope: a.name + "/cut-off", Key: "k", Timeout: r.trips(0.5)})
	}
	r.pause(r.trips(r.between(0.5, 3)))
	r.fault(judge.Silent, "", func() {
		hold := r.network((*storeserver.Proxy).Hold)
		hold(true)
		defer hold(false)
		for _, l := range timeoutLanguages {
			r.script(l, order{Scope: fmt.Sprint(l, "/unheard"), Key: pick(r, "", "k"), Timeout: 1})
		}
		r.await("returned", r.finite()...)
		r.pause(1)
	})
}
