package main

import (
	"context"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

const capacityTTL = 10 * time.Second

// capacity measures the coefficients of docs/operate/deploy.md. A cost is linear if both sizes give the same one.
//
// Those coefficients give this estimate for 100,000 members with one scope each, on three nodes that each complete
// 1,000 TLS handshakes a second:
//   - The TTL must be 60 s, because the 33,333 members of a lost node need 17 s to reconnect.
//   - The 8,333 renewals a second take three quarters of a core, and the nodes need about 13 GiB in total.
//   - Each node holds 50,000 connections while another is down.
//   - Labels and candidacies may take about 250 bytes per session, to fit into 24 MiB.
//   - MaxSessions, MaxAttached and MaxStoodScopes in core/limits.go must be 100,000. All nodes must apply the same
//     limits, so a release would need a new protocol version.
//
// To check the estimate in virtual time, raise those constants in a copy of the source, and run:
//
//	go test -v -timeout 1h -run 'TestCapacity$' ./sim -sessions 100000
//
// That simulation assumes the handshake rate, and that members notice the lost node at once. It does not model CPU
// time, TLS or disks, and runs without the simulator's safety checkers.
func capacity(b *bench) {
	workloads := []struct {
		unit  string
		sizes [2]int
		run   func(*costs)
	}{
		{"members", [2]int{1000, 3000}, (*costs).members},
		{"scopes", [2]int{20_000, 60_000}, (*costs).scopes},
		{"jobs", [2]int{20_000, 60_000}, (*costs).jobs},
		{"subscribers", [2]int{500, 1500}, (*costs).subscribers},
		{"handovers", [2]int{4000, 12_000}, (*costs).elections},
	}
	for _, s := range b.recommended() {
		if s.coordinated == nil { // not leaderd
			continue
		}
		for _, w := range workloads {
			for _, n := range w.sizes {
				c := b.start(s).(*oursCluster)
				w.run(&costs{bench: b, system: s.name, cluster: c, unit: w.unit, n: b.size(n, n/5), empty: useOf(c.servers())})
				b.cleanUp()
			}
		}
		for _, prefer := range []transport.Preference{transport.OnlyHTTP2, transport.OnlyHTTP3} {
			(&costs{bench: b, system: s.name, cluster: b.start(s).(*oursCluster), unit: "subscribers", n: b.size(1000, 100)}).idleSubscribers(prefer)
			b.cleanUp()
		}
	}
}

// costs measures one workload of n units on a new cluster.
type costs struct {
	bench        *bench
	system, unit string
	cluster      *oursCluster
	n            int
	empty        use
}

func (c *costs) add(what, unit string, v float64) {
	c.bench.report.add(c.system, figure{What: "capacity: " + what, Unit: unit, By: c.unit, At: float64(c.n)}, v)
}

// cpuDuring returns the microseconds of CPU time that all nodes together use while f runs.
func (c *costs) cpuDuring(f func()) float64 {
	before := useOf(c.cluster.servers()).cpu
	f()
	return 1e6 * (useOf(c.cluster.servers()).cpu - before)
}

// addMemory reports how much each unit has added to the private memory of all nodes together.
func (c *costs) addMemory(what string) {
	all := useOf(c.cluster.servers()).private
	c.add("private memory of all nodes", "MiB", all)
	c.add("added private memory of all nodes per "+what, "KiB", 1024*(all-c.empty.private)/float64(c.n))
}

func (c *costs) members() {
	interval, rounds := core.KeepaliveInterval(capacityTTL), c.bench.times(10, 2)
	idle := c.cpuDuring(func() { time.Sleep(interval) })
	l := newLeaders(c.bench, c.cluster, capacityTTL, c.n)
	l.look()
	c.bench.settle()
	perRound := c.cpuDuring(func() { time.Sleep(time.Duration(rounds) * interval) }) / float64(rounds)
	c.add("CPU of all nodes", "% of a core", perRound/1e4/interval.Seconds())
	c.add("added CPU of all nodes per renewal", "us", (perRound-idle)/float64(c.n))
	c.add("leases lost", "%", l.deposed()[0])
	c.addMemory("member")
}

func (c *costs) scopes() {
	const members = 10
	for i := range members {
		prefix := fmt.Sprint("many-", i)
		c.cluster.declare(prefix, c.n/members)
		c.leadAll(prefix, c.n/members)
	}
	c.bench.settle()
	c.addMemory("scope")
}

// jobs runs each job in a new scope. Several members share them, to stay within limits.scopesPerMember.
func (c *costs) jobs() {
	const members = 4
	for i := range members {
		once(c.bench.defaultClient(c.cluster.pass(fmt.Sprint("jobs-", i), 0))).batch(c.n/members, 100)
	}
	c.bench.settle()
	c.addMemory("job")
}

// leadAll starts a member and waits until it leads the n scopes of a prefix.
func (c *costs) leadAll(prefix string, n int) *standing {
	s := c.bench.join(c.cluster, prefix, capacityTTL).stand(prefix, newActs(n))
	for _, led := range s.acts {
		next("a leader", led)
	}
	return s
}

// subscribers gives each subscriber its own connection, and sends one event at a time.
func (c *costs) subscribers() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	events, told := c.bench.times(100, 20), make(chan string, 2*c.n)
	c.cluster.declare(subscribed+"out", events)
	c.cluster.readBy = transport.OnlyHTTP2
	each(c.n, 16, func(int) { c.cluster.subscribe(ctx, 1, told) })
	m := c.bench.join(c.cluster, "leader", capacityTTL)
	cpu := c.cpuDuring(func() {
		for _, scope := range scopesOf(subscribed+"out", events) {
			m.stand(scope, newActs(1))
			for range c.n {
				next("a subscriber", told)
			}
		}
	})
	c.add("CPU of all nodes per event and subscriber", "us", cpu/float64(events*c.n))
	c.addMemory("subscriber")
}

// idleSubscribers measures what connections cost while no event is sent.
func (c *costs) idleSubscribers(prefer transport.Preference) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.cluster.readBy = prefer
	each(c.n, 16, func(int) { c.cluster.subscribe(ctx, 1, nil) })
	c.bench.settle()
	window := time.Duration(c.bench.times(30, 3)) * time.Second
	cpu := c.cpuDuring(func() { time.Sleep(window) })
	protocol := map[transport.Preference]string{transport.OnlyHTTP2: "HTTP/2", transport.OnlyHTTP3: "HTTP/3"}[prefer]
	c.add("CPU of all nodes without events, "+protocol, "% of a core", cpu/1e4/window.Seconds())
}

// elections hands a tenth of the scopes over one at a time, and the others in parallel.
func (c *costs) elections() {
	const prefix = "elected"
	c.cluster.declare(prefix, c.n)
	leader := c.leadAll(prefix, c.n)
	successor := c.bench.join(c.cluster, "successor", capacityTTL).stand(prefix, newActs(c.n))
	time.Sleep(time.Second) // until all nodes know the successor
	handOver := func(from, n, inFlight int) {
		cpu := c.cpuDuring(func() {
			each(n, inFlight, func(i int) {
				leader.resign(from + i)
				next("the successor", successor.acts[from+i])
			})
		})
		c.add(fmt.Sprintf("CPU of all nodes per election, %d in flight", inFlight), "us", cpu/float64(n))
	}
	handOver(0, c.n/10, 1)
	handOver(c.n/10, c.n-c.n/10, 64)
}
