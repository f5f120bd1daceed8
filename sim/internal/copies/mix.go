package copies

import (
	"slices"
	"time"
)

// mix holds the settings that a seed has drawn.
type mix struct {
	services        int
	ttls            []time.Duration
	snapshotEntries uint64
	latency         time.Duration // the longest one-way delay to a healthy store
	skew            time.Duration // the most by which two wall clocks differ
	old             bool          // the copies that start now are old programs
	// Percentages:
	notified  int // of the notifications, which arrive
	cutShort  int // of the looks
	newer     int // of the copies, which support the next protocol
	witnessed int // of the copies
	sharing   int // of the copies, which run on one of two hosts and share its clock
}

func (m *mix) longestTTL() time.Duration { return slices.Max(m.ttls) }

// clocksAgree reports whether the assumption about wall clocks holds.
func (m *mix) clocksAgree() bool { return m.skew <= slices.Min(m.ttls)/2 }

// feature is a change of the copies, a call that only direct mode has, or a fault. A seed that draws it repeats it at an interval of its own.
type feature struct {
	name        string
	percent     int
	least, most time.Duration // of the mean interval
	act         func(*World)
}

func features() []feature {
	return []feature{
		{"autoscaling", 45, 2 * sec, 8 * sec, (*World).autoscale},
		{"crowd", 4, 10 * sec, 15 * sec, (*World).crowd},
		{"deployment", 30, sec, 5 * sec, (*World).replaceService},
		{"cron", 50, sec, 4 * sec, (*World).startJobs},
		{"reads", 40, 100 * ms, sec, (*World).read},
		{"upgrades", 30, 2 * sec, 6 * sec, (*World).upgrade},
		{"unsupported commands", 10, 5 * sec, 10 * sec, (*World).sendUnsupported},

		{"kills", 50, 2 * sec, 10 * sec, (*World).killCopy},
		{"pauses", 40, sec, 8 * sec, (*World).pauseCopy},
		{"stalls", 20, 3 * sec, 10 * sec, (*World).stallCopy},
		{"abandoned turns", 10, 4 * sec, 10 * sec, (*World).abandonTurn},
		{"bad link", 35, 2 * sec, 8 * sec, (*World).spoilLink},
		{"bad network", 25, 5 * sec, 15 * sec, (*World).spoilNetwork},
		{"store pauses", 20, 4 * sec, 15 * sec, (*World).pauseStore},
		{"store restarts", 25, 5 * sec, 15 * sec, (*World).restartStore},
		{"failovers", 35, 5 * sec, 15 * sec, (*World).failOver},
		{"lost jumps", 20, 8 * sec, 20 * sec, (*World).loseJump},
		{"emptied store", 12, 8 * sec, 20 * sec, (*World).emptyStore},
		{"emptied before an upgrade", 35, 4 * sec, 8 * sec, (*World).emptyBeforeUpgrade},
		{"closed store", 12, 8 * sec, 20 * sec, (*World).closeStore},
		{"two primaries", 10, 8 * sec, 20 * sec, (*World).splitStore},
		{"rollbacks", 12, 5 * sec, 15 * sec, (*World).rollBack},
	}
}

// draw chooses the seed's settings, and starts its features. Each feature has its own random source, so that a new one
// does not change which others a seed draws.
func (w *World) draw() {
	rng := w.Source("mix")
	ttls := pick(rng, [][]time.Duration{{sec}, {sec}, {2 * sec}, {2 * sec}, {5 * sec}, {sec, 3 * sec}, {sec, 2 * sec, 6 * sec}}...)
	w.mix = mix{
		services: pick(rng, 0, 1, 2, 3, 3, 5), ttls: ttls,
		snapshotEntries: pick[uint64](rng, 4, 16, 16, 256), latency: pick(rng, 300*time.Microsecond, ms, 4*ms),
		skew:     pick(rng, 0, 0, 20*ms, 20*ms, ttls[0]/2, ttls[0]/2, ttls[0]/2, 10*time.Minute),
		notified: pick(rng, 0, 70, 100, 100), cutShort: pick(rng, 0, 0, 30), newer: pick(rng, 0, 50, 100), witnessed: pick(rng, 0, 50, 100),
		old: pick(rng, false, false, false, true), sharing: pick(rng, 0, 80, 100),
	}
	w.drawQueues()
	w.drawFirstStart()
	w.tracef("the seed draws %d services, TTLs %v, latency %v, wall skew %v, %d%% of notifications and a snapshot every %d entries",
		w.mix.services, ttls, w.mix.latency, w.mix.skew, w.mix.notified, w.mix.snapshotEntries)
	for _, f := range features() {
		if rng := w.Source(f.name); chance(rng, f.percent) {
			w.tracef("the seed draws %s", f.name)
			w.every(between(rng, f.least, f.most), func() {
				w.probe(f.name)
				f.act(w)
			})
		}
	}
}
