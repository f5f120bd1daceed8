package main

import (
	"fmt"
	"os"
	"time"

	"github.com/omnirelay/leadership/core"
)

// meshTotals are the counters that this process keeps or reads from the kernel.
type meshTotals struct {
	at             time.Time
	nodes, clients float64 // CPU seconds
	calls          routedCalls
	writes         staleWrites
}

func (m *meshRun) totals() meshTotals {
	t := meshTotals{at: time.Now(), clients: cpuSeconds(os.Getpid()), calls: m.calls.counts(), writes: m.ledger.counts()}
	for _, node := range m.cluster.servers() {
		t.nodes += node.cpuSeconds()
	}
	for _, child := range m.children {
		t.clients += child.cpuSeconds()
	}
	return t
}

// coresSince returns the mean CPU use since earlier totals.
func (t meshTotals) coresSince(earlier meshTotals) (nodes, clients float64) {
	seconds := t.at.Sub(earlier.at).Seconds()
	return (t.nodes - earlier.nodes) / seconds, (t.clients - earlier.clients) / seconds
}

// members returns the processes that should hold leases.
func (m *meshRun) members() []*meshChild {
	if m.coordinator == nil {
		return append([]*meshChild{m.leaders}, m.zones...)
	}
	return append([]*meshChild{m.leaders, m.coordinator}, m.zones...)
}

func (m *meshRun) sample() meshSample {
	members := m.members()
	reported := make([]bool, len(members))
	each(len(members), len(members), func(i int) { reported[i] = members[i].poll() })
	s := meshSample{at: time.Now(), served: make([]bool, m.shards), calls: m.calls.counts()}
	s.absent = unrelatedLeaders - m.leaders.status.Leading
	if m.coordinator != nil {
		s.absent += 1 - m.coordinator.status.Leading
	}
	for i, c := range members {
		s.leasesLost += c.status.LeasesLost
		if !reported[i] {
			s.absent++
			continue
		}
		s.absent += max(0, c.spec.Workers-c.status.Sessions)
		for shard, owners := range c.status.Served {
			s.served[shard] = s.served[shard] || owners > 0
		}
	}
	return s
}

// sampler returns [meshRun.sample], which with -mesh-trace also prints a line every second.
func (m *meshRun) sampler() func() meshSample {
	began, printed := time.Now(), m.totals()
	return func() meshSample {
		s := m.sample()
		if m.b.mesh.trace && s.at.Sub(printed.at) >= time.Second {
			now := m.totals()
			nodes, clients := now.coresSince(printed)
			fmt.Fprintf(os.Stderr, "%5.1f s: nodes %.2f cores, clients %.2f, %d moves, %v\n", s.at.Sub(began).Seconds(), nodes, clients, m.moves(), s)
			printed = now
		}
		return s
	}
}

// watch follows the mesh after a trigger. The mesh must stay healthy until every endangered lease would have expired, and
// every worker has routed a call.
func (m *meshRun) watch(within time.Duration) *recovery {
	r := newRecovery(time.Now(), m.shards, max(2*core.DefaultTTL, time.Duration(m.workers)*callEvery+answerWithin))
	r.follow(m.sampler(), within)
	return r
}

// markStart notes the counters just before a trigger.
func (m *meshRun) markStart() {
	for _, c := range m.children {
		c.before = c.status
	}
	m.before = m.totals()
}

// increase adds up how much a counter of the processes has grown since the trigger.
func increase(counter func(meshStatus) int, of ...*meshChild) (sum int) {
	for _, c := range of {
		sum += counter(c.status) - counter(c.before)
	}
	return sum
}

// moves returns how often a worker has gained a shard since the trigger.
func (m *meshRun) moves() int {
	return increase(func(s meshStatus) int { return s.Gained }, m.zones...)
}

// reportCosts adds what has happened since the trigger began, whether or not the mesh has recovered.
func (m *meshRun) reportCosts() {
	lost := func(s meshStatus) int { return s.LeasesLost }
	m.add("healthy leases lost by workers", "leases", float64(increase(lost, m.zones...)))
	m.add("healthy leases lost by the coordinator", "leases", float64(increase(lost, m.coordinator)))
	m.add("healthy leases lost by unrelated leaders", "leases", float64(increase(lost, m.leaders)))
	m.add("programs that ended with an error", "exits", float64(increase(func(s meshStatus) int { return s.Exits }, m.members()...)))
	m.add("shards that moved", "moves", float64(m.moves()))
	m.addWork("rounds of the coordinator", "rounds", increase(func(s meshStatus) int { return s.Rounds }, m.coordinator))
	now := m.totals()
	nodes, clients := now.coresSince(m.before)
	m.add("routed calls that failed", "calls", float64(now.calls.failed-m.before.calls.failed))
	m.add("CPU of the nodes", "cores", nodes)
	m.add("CPU of the clients", "cores", clients)
}

func (m *meshRun) add(what, unit string, v float64) {
	m.b.report.add(m.system, figure{What: m.trigger + ", " + what, Unit: unit}, v)
}

// addWork adds a count of which more is better.
func (m *meshRun) addWork(what, unit string, n int) {
	m.b.report.add(m.system, figure{What: m.trigger + ", " + what, Unit: unit, Higher: true}, float64(n))
}
