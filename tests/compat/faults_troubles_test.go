//go:build compat && linux

package compat_test

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// A trouble is a script of TestFaults. It asserts nothing: the judge applies the same rules to all of them.
type trouble struct {
	name     string
	play     func(*trial)
	settings string           // of a cluster
	store    storeserver.Kind // of a cluster; empty: Raft
}

var troubles = []trouble{
	{name: "exits", play: (*trial).exits},
	{name: "failover", play: (*trial).failover},
	{name: "cancellations", play: (*trial).cancellations},
	{name: "hang", play: func(r *trial) { r.outage(judge.Down, r.network((*storeserver.Proxy).Hold)) }},
	{name: "restart", play: func(r *trial) { r.outage(judge.Down, r.setDown) }},
	{name: "lost-answers", play: func(r *trial) { r.outage(judge.Silent, r.network((*storeserver.Proxy).Swallow)) }},
	{name: "cordons", play: (*trial).cordons},
	{name: "kills", play: (*trial).kills},
	{name: "contention", play: (*trial).contention},
	{name: "limit", play: (*trial).limit, settings: fmt.Sprintf("limits: {sessionsPerMember: %d}\n", clusterSessions)},
}

const (
	forever         = 3600 // seconds of work that outlast the trial
	patient         = 200  // seconds of a timeout that outlasts the trial, but gives a job the ordinary lease
	clusterSessions = 8
	directSessions  = 100
)

var playerLanguages = []language{goSDK, pythonPackage, nodePackage, meshRun}

func pick[T any](r *trial, from ...T) T { return from[r.IntN(len(from))] }

func (r *trial) oneIn(n int) bool { return r.IntN(n) == 0 }

// between draws seconds, with the same chance for each order of magnitude.
func (r *trial) between(least, most float64) float64 {
	return math.Round(least*math.Pow(most/least, r.Float64())*1e6) / 1e6
}

// pause spaces calls and faults. No verdict depends on its length.
func (r *trial) pause(s float64) { time.Sleep(seconds(s)) }

// crew starts a player in each language. Each holds a lock, or runs a job, that its other calls must not disturb.
func (r *trial) crew(keys ...string) (crew []*player) {
	for _, l := range playerLanguages {
		a := r.newPlayer(l, r.oneIn(2) && l != meshRun) // unshare would not pass SIGTERM on
		r.await("began", a.do(order{Scope: a.name + "/bystander", Key: pick(r, keys...), Work: forever}))
		crew = append(crew, a)
	}
	return crew
}

// traffic makes n random calls for three shared scopes, ten in a second.
func (r *trial) traffic(crew []*player, n int) {
	for range n {
		a := pick(r, crew...)
		o := order{Scope: fmt.Sprint("shared/", r.IntN(3)), Work: r.between(0.005, 0.5), Fail: r.oneIn(3), Timeout: patient}
		if key := len(r.records)/10 + r.IntN(2); !r.oneIn(3) {
			o.Key, o.Attempts = fmt.Sprint("k", key), key%3
		}
		switch r.IntN(4) {
		case 0:
			o.Timeout = r.between(0.1, 3)
		case 1:
			o.Cancel = r.between(0.001, 2)
		case 2:
			o.NoWait = true
		}
		if a.language == pythonPackage {
			o.Style = pick(r, "", "asyncio", "signal", "fork")
		}
		a.do(o)
		r.pause(0.2 * r.Float64())
	}
}

// exits starts scheduled containers, each on a new machine. No other process runs that could clean up after them.
func (r *trial) exits() {
	for _, i := range r.Perm(len(playerLanguages)) {
		a := r.newPlayer(playerLanguages[i], true)
		r.await("returned", a.do(order{Scope: "hourly", Key: pick(r, a.name, a.name, a.name, ""), Timeout: 3, Fail: r.oneIn(4), Exit: true}))
		r.pause(pick(r, 0.1, 5, 5, 5))
	}
}

// limit lets more processes run a job and exit than the registry has sessions.
func (r *trial) limit() {
	n, l := clusterSessions, pick(r, goSDK, pythonPackage, nodePackage)
	if r.server != nil {
		n = directSessions
	}
	for range n + 2 {
		a := r.newPlayer(l, true)
		r.await("returned", a.do(order{Scope: "hourly", Key: a.name, Exit: true}))
		if r.server == nil && l != goSDK {
			r.pause(1) // a package keeps its session for the next call, so such an exit leaves it until its lease ends
		}
	}
}

// cancellations interrupts short calls at every stage. Each lock has its own scope, so no later call releases it.
func (r *trial) cancellations() {
	crew := r.crew("", "long")
	for _, a := range crew {
		styles := []string{""}
		if a.language == pythonPackage {
			styles = []string{"", "asyncio", "signal", "signal", "signal", "signal"}
		}
		for i, style := range styles {
			orders := make([]order, 30)
			for n := range orders {
				o := order{Scope: fmt.Sprintf("%s/%d-%d", a.name, i, n), Cancel: r.between(0.0002, 0.03), Style: style}
				if r.oneIn(4) {
					o.Scope, o.Key, o.Attempts = a.name+"/job", fmt.Sprint(i, "-", n), 1
				}
				if a.language == meshRun {
					o.Cancel, o.Timeout = r.between(0.02, 0.2), patient
				}
				orders[n] = o
			}
			a.do(orders...)
		}
	}
	r.await("returned", r.finite()...)
	r.traffic(crew, 30)
}

// contention lets two loops of one process compete for a scope, and then asks for a turn in every process.
func (r *trial) contention() {
	crew := r.crew("", "long")
	for _, a := range crew[:3] {
		for range 2 {
			a.do(slices.Repeat([]order{{Scope: a.name + "/busy", Work: 0.05}}, 100)...)
		}
	}
	for n := range 12 {
		for _, a := range crew[:3] {
			r.pause(0.1)
			pick(r, a, pick(r, crew...)).do(order{Scope: a.name + "/busy", Key: pick(r, "", fmt.Sprint("k", n))})
		}
	}
}

// kills replaces processes in the middle of their calls.
func (r *trial) kills() {
	crew := r.crew("", "long")
	for _, i := range r.Perm(len(crew)) {
		r.traffic(crew, 15)
		crew[i].kill()
		crew[i] = r.readyPlayer(crew[i].language, crew[i].newMachine)
	}
}

// cordons closes a scope, and then the member of all players, while calls go on.
func (r *trial) cordons() {
	crew := r.crew("", "long")
	closed := func(kind judge.Kind, scope, group, target string, command ...string) {
		r.traffic(crew, 10)
		r.fault(kind, scope, func() {
			r.omnirelay(r.source, slices.Concat([]string{"mesh", group}, command, []string{target})...)
			var tries []*record
			for _, a := range crew {
				tries = append(tries, a.do(order{Scope: pick(r, "shared/0", a.name), Key: pick(r, "", group), NoWait: true}))
			}
			r.await("returned", tries...)
			r.traffic(crew, 15)
			r.omnirelay(r.source, "mesh", group, "uncordon", target)
		})
	}
	r.await("returned", crew[0].do(order{Scope: "shared/0"}))
	closed(judge.Drain, "shared/0", "scopes", "shared/0", "cordon", "--no-wait")
	if r.oneIn(2) {
		closed(judge.Cordon, "", "peers", "caller", "cordon")
	} else {
		closed(judge.Drain, "", "peers", "caller", "drain", "--no-wait")
	}
}

// outage takes the registry away. Meanwhile, in each language, a job fails, one starts, and two calls time out.
func (r *trial) outage(kind judge.Kind, set func(on bool)) {
	length := pick(r, 25.0, 25, 8, 1)
	crew := r.crew(pick(r, "", "", "", "long"))
	// Other calls can hide a lost release, so these processes make none.
	loners := []*player{r.readyPlayer(pythonPackage, false), r.readyPlayer(nodePackage, false)}
	r.traffic(crew, 10)
	var failing []*record
	for _, a := range slices.Concat(crew, loners) {
		failing = append(failing, a.do(order{Scope: a.name + "/failing", Key: "k", Work: 1.5, Fail: true}))
	}
	r.await("began", failing...)
	r.traffic(crew, 3)
	r.fault(judge.Silent, "", func() { set(true) })
	r.fault(kind, "", func() {
		r.pause(r.between(0.3, 1))
		for _, a := range crew {
			a.do(order{Scope: a.name + "/single", Key: "k", Attempts: 1, Timeout: patient})
			a.do(order{Scope: a.name + "/hasty-job", Key: "k", Timeout: 1})
			a.do(order{Scope: a.name + "/hasty-lock", Timeout: 1})
		}
		r.traffic(crew, 10)
		r.pause(length)
		set(false)
	})
	for _, c := range failing {
		c.player.do(order{Scope: c.Scope, Key: c.Key})
	}
	r.traffic(crew, 10)
}

// failover loses the writes of short jobs that ran beside long ones. A cluster and etcd lose only their leader.
func (r *trial) failover() {
	crew := r.crew("long")
	shortJobs := func(key string) {
		for _, a := range crew {
			a.do(order{Scope: a.name + "/short", Key: key})
		}
		r.await("returned", r.finite()...)
	}
	switch {
	case r.server == nil:
		r.traffic(crew, 20)
		r.fault(judge.Silent, "", func() {
			r.AwaitRegistrar(patience).Kill()
			r.traffic(crew, 10)
			r.AwaitRegistrar(patience)
		})
	case r.server.Kind() == storeserver.Etcd:
		r.traffic(crew, 20)
		r.fault(judge.Down, "", func() {
			r.setDown(true)
			r.setDown(false)
		})
	default:
		replica := filepath.Join(r.dir, "replica")
		r.pause(1)
		r.fault(judge.LostWrites, "", func() {
			r.fault(judge.Silent, "", func() {
				r.server.Pause()
				defer r.server.Resume()
				mustRun(r.t, r.server.Dir(), "cp", "-a", "data", replica)
			})
			shortJobs("lost")
		})
		r.fault(judge.Down, "", func() {
			r.setDown(true)
			must(r.t, r.server.RestoreFrom(replica))
			r.setDown(false)
		})
	}
	shortJobs("later")
	r.traffic(crew, 20)
}

// network returns a switch for a fault of all proxies.
func (r *trial) network(fault func(*storeserver.Proxy, bool)) func(on bool) {
	return func(on bool) {
		for _, p := range r.proxies {
			fault(p, on)
		}
	}
}

// setDown kills the store or all nodes, or starts them again.
func (r *trial) setDown(down bool) {
	switch {
	case r.server == nil && down:
		r.kill()
	case r.server == nil:
		r.startNodes()
	case down:
		r.server.Kill()
	default:
		must(r.t, r.server.Restart(r.t.Context()))
	}
	if !down {
		r.addServers()
	}
}
