package main

import (
	"fmt"
	"time"
)

// mass kills a member that leads 10,000 scopes, while more and more others stand for them.
func mass(b *bench) {
	candidates := []int{10, 100, 950}
	if b.quick {
		candidates = []int{50}
	}
	for _, n := range candidates {
		runs := map[string]func(){}
		for _, s := range b.recommended() {
			runs[s.name] = func() { b.massDeath(s, n); b.cleanUp() }
		}
		b.alternate(b.times(3, 1), runs)
	}
}

func (b *bench) massDeath(s *system, candidates int) {
	const n = 10_000
	c := b.start(s)
	beside := newLeaders(b, c, 2*time.Second, 10)
	c.declare("mass", n)
	holder := hold(b, post{c.pass("holder", 2*time.Second), "mass", n}, nil)
	members := make([]member, candidates)
	each(candidates, 16, func(i int) { members[i] = b.join(c, fmt.Sprintf("candidate-%d", i), 30*time.Second) })
	taken := newActs(n)
	c.inherit(members, "mass", taken)
	time.Sleep(time.Duration(b.size(10, 4)) * time.Second) // until all servers know the candidates
	b.watchPauses()
	beside.refresh()
	beside.look()

	killed := time.Now()
	holder.Kill()
	first := next("a successor", taken[0])
	last := first
	for _, t := range taken[1:] {
		at := next("a successor", t)
		if at.Before(first) {
			first = at
		}
		if at.After(last) {
			last = at
		}
	}
	if b.tooEarly(killed, first) {
		return
	}
	add := func(what, unit string, v ...float64) {
		f := figure{What: "leader of 10,000 scopes killed, " + what, Unit: unit, By: "candidates", At: float64(candidates)}
		b.report.add(s.name, f, v...)
	}
	add("until the first re-election", "ms", ms(first.Sub(killed)))
	add("from the first re-election to the last", "ms", ms(last.Sub(first)))
	add("healthy leaders deposed", "%", beside.deposed()...)
}
