package main

import (
	"fmt"
	"slices"
	"time"
)

// cronMinute lets many copies start the same job at the same moment. Exactly one of them must run it.
func cronMinute(d *directBench) {
	p := d.startProxy(d.server.Address(), time.Millisecond)
	theirs := p.route(d.server.URL())
	for _, n := range []int{3, 30} {
		ours := p.route(d.newURL())
		d.rushOfCopies(p, ours, n)
		pool := openPool(theirs, n)
		d.rush(p, advisory, "running copies", slices.Repeat([]jobRunner{pool.runner()}, n))
		pool.close()
		d.rush(p, d.system.name, "new processes", slices.Repeat([]jobRunner{d.onceByRun(ours)}, n))
		d.rush(p, advisory, "new processes", slices.Repeat([]jobRunner{onceByLockProcess(theirs)}, n))
	}
}

func (d *directBench) rushOfCopies(p *proxy, url string, n int) {
	copies := make([]jobRunner, n)
	for i := range copies {
		c := openCopy(url)
		defer c.Close()
		copies[i] = once(c)
		copies[i]("earlier")
	}
	d.rush(p, d.system.name, "running copies", copies)
}

func (d *directBench) rush(p *proxy, system, who string, copies []jobRunner) {
	what := fmt.Sprintf("%d %s start the same job", len(copies), who)
	for range d.times(10, 2) {
		trips := p.count(func() {
			name, began := newJobName(), time.Now()
			wantRuns(countRuns(len(copies), len(copies), func(i int) bool { return copies[i](name) }), 1)
			d.report.add(system, figure{What: what, Unit: "ms until all return"}, ms(time.Since(began)))
		})
		d.report.add(system, figure{What: what, Unit: "round trips"}, trips)
	}
}
