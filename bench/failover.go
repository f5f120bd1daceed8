package main

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// fault is what happens to the process that leads, or to its host.
type fault struct {
	name   string
	strike func(holder *process, at *place)
	remote bool // the holder needs a host of its own
}

var faults = []fault{
	{"process killed", func(h *process, _ *place) { h.Kill() }, false},
	{"process paused", func(h *process, _ *place) { h.pause() }, false},
	{"host gone", func(_ *process, at *place) { at.cut(outward, inward) }, true},
	{"host cannot send", func(_ *process, at *place) { at.cut(outward) }, true},
	{"host cannot receive", func(_ *process, at *place) { at.cut(inward) }, true},
}

// lane is one system with one fault and TTL. All lanes run at the same time: they wait for leases.
type lane struct {
	system    string
	cluster   cluster
	fault     fault
	ttl       time.Duration
	at        *place // nil: here
	successor member
	figure    figure
	declare   func(scope string) // nil: who stands for a scope declares it

	holder *process
	stands *standing
}

// failover is how long a scope is without a leader when that fails.
func failover(b *bench) {
	var lanes []*lane
	for _, s := range b.systems {
		c := b.start(s)
		template := lane{system: s.name, cluster: c, ttl: 2 * time.Second, successor: b.join(c, "successor", 10*time.Second)}
		add := func(l lane, ttl string, f fault) {
			l.fault, l.figure = f, figure{What: "failover, " + ttl + ", " + f.name, Unit: "ms"}
			lanes = append(lanes, &l)
			b.report.add(l.system, l.figure)
		}
		for _, f := range faults {
			if !f.remote || host == ownAddress {
				add(template, "TTL 2s", f)
			}
		}
		if o, ours := c.(*oursCluster); ours {
			fast := template
			fast.system, fast.declare = s.name+" fast", o.declareFast
			add(fast, "TTL 2s", faults[0])
		}
		template.ttl = s.minTTL
		add(template, "smallest TTL", faults[0])
	}
	if host != ownAddress {
		b.report.remark("failover", "hosts that are gone or cut off: skipped: needs root, to make network namespaces")
	}
	for _, l := range lanes {
		if l.fault.remote {
			l.at = b.newPlace()
		}
	}
	for round := range b.times(20, 2) {
		each(len(lanes), 4, func(i int) { lanes[i].prepare(b, fmt.Sprintf("lane-%d-%d", i, round)) })
		time.Sleep(300 * time.Millisecond)
		each(len(lanes), len(lanes), func(i int) {
			l := lanes[i]
			time.Sleep(rand.N(2 * time.Second)) // at any moment between two renewals
			began := time.Now()
			l.fault.strike(l.holder, l.at)
			b.replaced(l.system, l.figure, began, next("the successor", l.stands.acts[0]))
			l.holder.Kill()
			l.stands.withdraw()
			if l.at != nil {
				l.at.mend()
			}
		})
	}
}

// prepare has a process lead a scope that the successor stands for.
func (l *lane) prepare(b *bench, scope string) {
	if l.declare != nil {
		l.declare(scope)
	}
	l.holder = hold(b, post{l.cluster.pass("holder-"+scope, l.ttl), scope, 1}, l.at)
	l.stands = l.successor.stand(scope, newActs(1))
}
