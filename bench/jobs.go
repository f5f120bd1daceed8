package main

import (
	"fmt"
	"time"
)

// jobRates compares direct mode with an advisory lock, at three distances from the database.
func jobRates(d *directBench) {
	for _, delay := range []time.Duration{0, time.Millisecond, 20 * time.Millisecond} {
		d.jobRatesAt(delay)
	}
}

func (d *directBench) jobRatesAt(delay time.Duration) {
	const largePool = 64
	what, ours, theirs := "jobs, local database", d.newURL(), d.server.URL()
	if delay > 0 {
		p := d.startProxy(d.server.Address(), delay)
		what, ours, theirs = fmt.Sprintf("jobs, database %v ms away", ms(delay)), p.route(ours), p.route(theirs)
	}
	c, single, pool, large := openCopy(ours), openPool(theirs, 1), openPool(theirs, lockPool), openPool(theirs, largePool)
	defer c.Close()
	defer single.close()
	defer pool.close()
	defer large.close()
	direct := jobCaller{d.system.name, once(c).batch}
	d.compareRates(what, 1, direct, jobCaller{advisory, single.runner().batch})
	d.compareRates(what, 100, direct, jobCaller{advisory, pool.runner().batch},
		jobCaller{fmt.Sprintf("%s, %d connections", advisory, largePool), large.runner().batch})
}

type jobCaller struct {
	system string
	run    jobBatch
}

// compareRates lets the callers take turns. A first batch warms each up, and the others are sized to take about a second.
func (b *bench) compareRates(what string, atOnce int, callers ...jobCaller) {
	const mostJobs = 2000 // so that a member stays within limits.scopesPerMember
	f, rates := figure{What: what, Unit: "per second", Higher: true, By: "at once", At: float64(atOnce)}, make([]float64, len(callers))
	for round := range 1 + b.size(5, 3) {
		for j := range callers {
			i := (round + j) % len(callers)
			n, began := max(min(int(rates[i]), mostJobs)/atOnce*atOnce, atOnce, 4), time.Now()
			callers[i].run(n, atOnce)
			if rates[i] = float64(n) / time.Since(began).Seconds(); round > 0 {
				b.report.add(callers[i].system, f, rates[i])
			}
		}
	}
}
