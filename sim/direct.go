package sim

import (
	"io"
	"time"

	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/copies"
)

// LogDirect is direct mode, in which copies of an application share a store and there are no nodes. It has only the
// default scenario.
const LogDirect Log = "direct"

// directRun is a run in the world of package copies.
type directRun struct {
	world  *copies.World
	report Report
}

// newDirectRun prepares a run. t may be nil.
func newDirectRun(o *Options, t *trace) *directRun {
	d := &directRun{report: Report{Seed: o.Seed, Scenario: o.Scenario.Name}}
	faulty := o.Scenario.Duration - o.Scenario.Quiet
	options := copies.Options{Seed: o.Seed, Faulty: faulty.D(), StopAt: o.StopAt, Record: d.report.Stats.record}
	if t != nil {
		options.Trace = func(at int64, detail bool, text string) {
			if detail {
				t.write(at, "", text)
			} else {
				t.add(at, "", text)
			}
		}
	}
	d.world = copies.New(options)
	return d
}

func (d *directRun) play() Report {
	started := time.Now()
	result := d.world.Play()
	r, s, n := &d.report, &d.report.Stats, result.Probes
	r.Violations, r.Hash, r.Simulated, r.Wall = result.Violations, d.world.Digest.String(), time.Duration(d.world.Now), time.Since(started)
	s.Probes, s.Failovers = n, result.Failovers
	s.Expiries, s.MemberCrashes, s.SnapshotInstalls = n[copies.ProbeExpiry], n[copies.ProbeKill], n[copies.ProbeSnapshot]
	s.EffectsApplied, s.StaleEffectsRefused, s.Reads = n[copies.ProbeEffect], n[copies.ProbeRefusedEffect], n[copies.ProbeRead]
	s.StoreCalls, s.StoreRestarts, s.StoreFailOvers = n[copies.ProbeCall], n[copies.ProbeRestart], n[copies.ProbeFailover]
	s.Jumps = n[copies.ProbeJump]
	return *r
}

// runWatched is like [Run], and also reports an event that does not end.
func runWatched(o Options) Report {
	if o.Log != LogDirect {
		return playWatched(newWorld(o), hangAfter)
	}
	d := newDirectRun(&o, nil)
	return watch(d.world.Loop, d.play, d.report, hangAfter)
}

// replayDirect is [Options.Replay] in direct mode. Its timeline has no lanes.
func replayDirect(o *Options, r *Report, v *check.Violation, history io.Writer) Replay {
	t, replay := &trace{out: history}, Replay{Violation: v, Timeline: Timeline{End: r.Simulated}}
	repeated := newDirectRun(o, t).play()
	if v != nil {
		replay.Explanation = v.String() + "\n" + t.explain(*v)
	}
	if repeated.Hash != r.Hash {
		replay.Explanation += "\nthe seed ran differently the second time: the run is not deterministic"
	}
	return replay
}
