package main

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// handover resigns to a successor that stands already, to and fro between two members.
func handover(b *bench) {
	first := figure{What: "first election: from a campaign for a new scope until its leader acts", Unit: "ms"}
	over := figure{What: "handover: from a resignation until the successor acts", Unit: "ms"}
	runs := map[string]func(){}
	for _, s := range b.recommended() {
		c := b.start(s)
		pair := [2]member{b.join(c, "one", 10*time.Second), b.join(c, "other", 10*time.Second)}
		const scope = "handover"
		stands := pair[0].stand(scope, newActs(1))
		next("the first leader", stands.acts[0])
		turn := 0
		runs[s.name] = func() {
			for range 5 {
				turn++
				successor := pair[turn%2].stand(scope, newActs(1))
				rest()
				began := time.Now()
				stands.withdraw()
				b.report.add(s.name, over, ms(next("the successor", successor.acts[0]).Sub(began)))
				stands = successor

				began = time.Now()
				other := pair[turn%2].stand(fmt.Sprintf("new-%d", turn), newActs(1))
				b.report.add(s.name, first, ms(next("the first leader", other.acts[0]).Sub(began)))
			}
		}
	}
	others, bare := b.lockHandOvers(), b.bareMajority()
	for range b.times(10, 2) {
		b.alternate(2, runs)
		for range b.times(10, 2) {
			for name, handOver := range others {
				b.report.add(name, over, ms(handOver()))
			}
			rest()
			b.report.add(theMachine, over, ms(bare()))
			b.report.add(theMachine, first, ms(bare()))
		}
	}
}

// rest waits until all servers know the successor. Processors and disk go to sleep meanwhile, as they do
// before most handovers.
func rest() { time.Sleep(150*time.Millisecond + rand.N(150*time.Millisecond)) }

// loads are how many elections are asked for at the same time, and of how many in all.
var loads = []struct{ at, n, quick int }{{1, 300, 100}, {64, 3000, 1000}, {512, 6000, 2000}}

// elections is how many elections there are in a second.
func elections(b *bench) {
	runs := map[string]func(){}
	for _, s := range b.recommended() {
		c := b.start(s)
		round := 0
		runs[s.name] = func() {
			for _, t := range loads {
				round++
				n := b.size(t.n, t.quick)
				b.elect(s.name, c, fmt.Sprintf("first-%d", round), n, t.at)
				b.handOverMany(s.name, c, fmt.Sprintf("again-%d", round), n, t.at)
			}
		}
	}
	b.alternate(b.times(5, 1), runs)
}

// elect has n new scopes led, so many at the same time, by either of two members.
func (b *bench) elect(system string, c cluster, prefix string, n, at int) {
	members := []member{b.join(c, "one", 10*time.Second), b.join(c, "other", 10*time.Second)}
	for i, m := range members {
		next("a session", m.stand(fmt.Sprintf("%s-session-%d", prefix, i), newActs(1)).acts[0])
	}
	leads := newActs(n)
	lead := c.newcomers(members, prefix, leads)
	time.Sleep(500 * time.Millisecond) // until all servers know the candidates
	b.rate(system, c, "first elections", n, at, func(i int) {
		lead(i)
		next("an election", leads[i])
	})
	for _, m := range members {
		m.close()
	}
	c.retire(scopesOf(prefix, n))
}

// handOverMany has one member resign from n scopes that another stands for, and back.
func (b *bench) handOverMany(system string, c cluster, prefix string, n, at int) {
	c.declare(prefix, n)
	var stands [2]*standing
	var pair [2]member
	for i := range pair {
		pair[i] = b.join(c, fmt.Sprintf("candidate-%d", i), 30*time.Second)
		stands[i] = pair[i].stand(prefix, newActs(n))
		if i == 0 {
			for j := range n {
				next("the first leader", stands[0].acts[j])
			}
		}
	}
	for from := range 2 {
		stands[1-from].again()
		time.Sleep(500 * time.Millisecond) // until all servers know the candidates
		b.rate(system, c, "handovers", n, at, func(i int) {
			stands[from].resign(i)
			next("the successor", stands[1-from].acts[i])
		})
	}
	for _, m := range pair {
		m.close()
	}
	c.retire(scopesOf(prefix, n))
}

// rate does something n times, so many at the same time.
func (b *bench) rate(system string, c cluster, what string, n, at int, f func(i int)) {
	took := make([]float64, n)
	before, began := useOf(c.servers()), time.Now()
	each(n, at, func(i int) {
		start := time.Now()
		f(i)
		took[i] = ms(time.Since(start))
	})
	seconds, cpu := time.Since(began).Seconds(), useOf(c.servers()).cpu-before.cpu
	point := figure{What: what, By: "in flight", At: float64(at)}
	perSecond, latency, cost := point, point, point
	perSecond.Unit, perSecond.Higher, latency.Unit, cost.Unit = "per second", true, "ms each", "us of server CPU each"
	b.report.add(system, perSecond, float64(n)/seconds)
	b.report.add(system, latency, took...)
	b.report.add(system, cost, cpu/float64(n)*1e6)
}
