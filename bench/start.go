package main

import (
	"time"
)

// start is from starting three servers on nothing until somebody leads.
func start(b *bench) {
	runs := map[string]func(){}
	for _, s := range b.recommended() {
		runs[s.name] = func() {
			began := time.Now()
			c := b.start(s)
			m := b.join(c, "first", 2*time.Second)
			acts := next("the first leader", m.stand("first", newActs(1)).acts[0])
			b.report.add(s.name, figure{What: "cold start: until the first leader acts", Unit: "ms"}, ms(acts.Sub(began)))
			b.cleanUp()
		}
	}
	b.alternate(b.times(10, 2), runs)
}
