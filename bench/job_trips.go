package main

import "time"

// jobTrips counts round trips to the database. They include the renewals and polls that fall into the same time.
func jobTrips(d *directBench) {
	d.countTrips(d.system.name, d.newURL(), func(url string) (jobBatch, func()) {
		c := openCopy(url)
		return once(c).batch, func() { c.Close() }
	})
	d.countTrips(advisory, d.server.URL(), func(url string) (jobBatch, func()) {
		pool := openPool(url, lockPool)
		return pool.runner().batch, pool.close
	})
	d.countProcessTrips(d.system.name, d.newURL(), d.onceByRun)
	d.countProcessTrips(advisory, d.server.URL(), onceByLockProcess)
	for _, l := range d.languages() {
		d.countTrips(l.name, d.newURL(), func(url string) (jobBatch, func()) {
			return d.startJobCaller(l, "BENCH_STORE="+url, "OMNIRELAY_PROGRAM="+d.system.omnirelay)
		})
	}
}

// countTrips measures a process that has run a job before.
func (d *directBench) countTrips(system, url string, start func(url string) (run jobBatch, stop func())) {
	const inTurn = 20
	p := d.startProxy(d.server.Address(), 5*time.Millisecond)
	run, stop := start(p.route(url))
	defer stop()
	run(1, 1)
	for range d.times(5, 1) {
		d.report.add(system, figure{What: "a job", Unit: "round trips"}, p.count(func() { run(inTurn, 1) })/inTurn)
		d.report.add(system, figure{What: "100 jobs at once", Unit: "round trips"}, p.count(func() { run(100, 100) }))
	}
}

func (d *directBench) countProcessTrips(system, url string, runner func(url string) jobRunner) {
	p := d.startProxy(d.server.Address(), 0)
	run := runner(p.route(url))
	run.batch(1, 1)
	for range d.times(5, 2) {
		d.report.add(system, figure{What: "a job in a new process (omnirelay run)", Unit: "round trips"}, p.count(func() { run.batch(1, 1) }))
	}
}
