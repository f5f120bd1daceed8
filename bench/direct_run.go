package main

import (
	"os/exec"
	"time"
)

// baseline names the results of the program that the flag -baseline gives.
const baseline = "baseline"

// directRun measures omnirelay run in direct mode: a kill beside that of an advisory lock's holder, and a start that skips a
// finished job beside that of another build.
func directRun(d *directBench) {
	killLock := d.killLockHolder(d.server)
	for round := range d.times(25, 7) {
		d.prepareFailure(killedFigure, (*process).Kill)()
		killLock(round)
	}
	programs, urls := map[string]string{d.system.name: d.system.omnirelay}, map[string]string{}
	if d.baseline != "" {
		path, version, err := programOf(d.baseline, "version")
		must(err)
		programs[baseline], d.report.Systems[baseline] = path, version
	}
	run := func(system, command string) *exec.Cmd {
		cmd := d.command(urls[system], command)
		cmd.Path, cmd.Args[0] = programs[system], programs[system]
		must(cmd.Run())
		return cmd
	}
	for system := range programs {
		urls[system] = d.newURL()
		run(system, "true")
	}
	for range d.times(50, 15) {
		for system := range programs {
			const what = "omnirelay run skips a finished job"
			began := time.Now()
			state := run(system, "false").ProcessState
			d.report.add(system, figure{What: what, Unit: "ms"}, ms(time.Since(began)))
			d.report.add(system, figure{What: what, Unit: "ms of CPU"}, ms(state.UserTime()+state.SystemTime()))
		}
	}
}
