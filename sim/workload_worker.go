package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// With [Workload.OpenMax], members are workers: they take time to open each shard, and report it. The fault bad-release gives a
// worker a defect, and loads-fail makes the loads of all workers fail.

// defect is what is wrong with a worker's release.
type defect string

const (
	hangsOpening   defect = "hangs when it opens a shard"
	failsOpening   defect = "fails to open shards"
	hangsPreparing defect = "hangs when it prepares or opens"
	failsPreparing defect = "fails to prepare and to open"
	keepsDying     defect = "dies five seconds after each start"
	beginsToHang   defect = "has served shards, and now hangs when it opens one"
)

func (d defect) hangs() bool { return d == hangsOpening || d == hangsPreparing || d == beginsToHang }

// soundWorkers is how many members never get a bad release.
const soundWorkers = 2

func mixWorkers(m *mix) {
	m.Workload.OpenMax, m.SecondSet = Duration(pick(m.rng, 20*ms, 300*ms, 2*sec, 15*sec)), m.chance(50)
	m.Scopes, m.ViewBytes = max(m.Scopes, 10+m.rng.IntN(12)), max(m.ViewBytes, 2_000)
	m.some(70, fault("bad-release", 6*sec, 5*sec, 25*sec))
	m.some(35, fault("loads-fail", 12*sec, 3*sec, 20*sec))
}

func badReleases() Scenario {
	s := baseline("bad-releases", "workers with two sets of shards get releases that hang, fail or keep dying, and are repaired")
	s.Members, s.Scopes, s.SecondSet, s.Uniform, s.Prepares, s.ViewBytes, s.Subscribers = 6, 60, true, true, true, 0, 0
	s.Duration, s.Quiet = Duration(100*sec+recoversWithin), Duration(recoversWithin)
	s.Workload = Workload{OpenMax: Duration(300 * ms), FinishMax: Duration(100 * ms)}
	s.Faults = []FaultRate{fault("bad-release", 25*sec, 20*sec, 80*sec)}
	return s
}

func slowWorkers() Scenario {
	s := badReleases()
	s.Name, s.About = "slow-workers", "healthy workers take up to 40 s to open a shard, while they shut down and crash"
	s.Duration, s.Quiet = Duration(150*sec), Duration(50*sec)
	s.Workload.OpenMax, s.Workload.ShutdownEvery = Duration(40*sec), Duration(50*sec)
	s.Faults = []FaultRate{fault("member-crash", 40*sec, 0, 0)}
	return s
}

func failingLoads() Scenario {
	s := badReleases()
	s.Name, s.About = "failing-loads", "every load fails for a while, as if the workers' database were down, and workers crash"
	s.Scopes, s.Duration, s.Quiet = 30, Duration(80*sec), Duration(20*sec)
	s.Faults = []FaultRate{fault("loads-fail", 20*sec, 10*sec, 40*sec), fault("member-crash", 15*sec, 0, 0)}
	return s
}

func upgradedWorkers() Scenario {
	s := shardedService()
	s.Name, s.About = "upgraded-workers", "the nodes are upgraded to the next protocol while workers hang, fail and are drained"
	s.Members, s.Capacity, s.Duration = 5, 0, Duration(70*sec)
	s.Workload.UpgradeEvery, s.Workload.OpenMax = Duration(6*sec), Duration(sec)
	s.Faults = []FaultRate{fault("bad-release", 6*sec, 10*sec, 30*sec), fault("loads-fail", 30*sec, 2*sec, 10*sec)}
	return s
}

// reports says whether the member reports its shards. Unless all are alike, one in four is of a release that does not.
func (m *member) reports() bool {
	return m.w.scenario.Workload.OpenMax > 0 && (m.w.scenario.Uniform || m.index%4 != 1)
}

func (m *member) stand(sel *logpb.Selector) error {
	if m.reports() {
		return m.core.StandAndReport(sel, m.standing.priority)
	}
	return m.core.Stand(sel, m.standing.priority)
}

// releaseBadly gives a worker a defect. After d, the defect's cause goes away, or the release is rolled back.
func (n *nemesis) releaseBadly(d time.Duration) {
	all := n.w.members
	m := pick(n.rng, all[min(soundWorkers, len(all)-1):]...)
	if m.release != "" || !m.reports() {
		return
	}
	m.release = pick(n.rng, hangsOpening, failsOpening, hangsPreparing, failsPreparing, keepsDying, beginsToHang)
	n.w.tracef(m.member, "%s gets a release that %s", m.host(), m.release)
	if m.release == beginsToHang {
		m.app.defect = m.release
	} else {
		n.kill(m)
	}
	n.lasting(d, func() {
		n.w.tracef(m.member, "%s is repaired", m.host())
		m.release, m.app.defect, m.tries = "", "", tries{}
		if n.rng.IntN(2) == 0 {
			n.kill(m)
		}
	})
}

// failLoads makes every load fail for d.
func (n *nemesis) failLoads(d time.Duration) {
	n.outages++
	n.lasting(d, func() { n.outages-- })
}

// beginWorker gives a new process the defect of its release. Direct mode has no releases, so some copies are broken for a while.
func (a *app) beginWorker() {
	m, w, life := a.m, a.m.w, a.m.Incarnation
	a.defect = m.release
	if w.direct != nil && m.reports() && !w.nemesis.over && m.Rand.IntN(4) == 0 {
		a.defect = pick(m.Rand, hangsOpening, failsOpening, hangsPreparing, failsPreparing)
		w.After(min(spread(m.Rand, 15*sec), w.nemesis.left()), func() { a.defect = "" })
	}
	if a.defect == keepsDying {
		w.After(5*sec, func() {
			if m.Incarnation == life && a.defect == keepsDying {
				w.nemesis.kill(m)
			}
		})
	}
}

// decline answers, after a time, that the member could not prepare.
func (a *app) decline(t core.Token, after time.Duration) {
	m, life := a.m, a.m.Incarnation
	m.w.After(after, func() {
		if m.Incarnation == life {
			m.act(func(core.Time) { m.core.Prepared(t.Scope, t.Fence, false) })
		}
	})
}

// failToOpen gives a shard up unopened. Unless all are alike, one worker in four is of a release that always backs off.
func (a *app) failToOpen(t core.Token) {
	m := a.m
	m.w.probe("shard failed to open")
	if !m.core.PacedRetry(t.Scope, t.Fence) || !m.w.scenario.Uniform && m.index%4 == 3 {
		a.rest(t.Scope, 2*sec)
		return
	}
	m.w.noteLed(t.Scope)
	a.giveUp(t)
}

// open opens a scope that the member has gained, if that is a shard.
func (a *app) open(t core.Token) {
	m := a.m
	if !m.reports() || !isShard(t.Scope) {
		return
	}
	a.after(m.w.scenario.Workload.OpenMax.D(), func() {
		if now, _ := m.believes(t.Scope); now.Fence != t.Fence {
			return
		}
		switch {
		case a.defect.hangs():
			a.after(2*sec, func() { a.open(t) })
		case a.defect == failsOpening, a.defect == failsPreparing, m.w.nemesis.outages > 0:
			a.failToOpen(t)
		default:
			m.w.probe("shard opened")
			m.w.tracef(t.Scope, "%s has opened %s", m.processName(), t.Scope)
			m.core.Opened(m.now(), t.Scope, t.Fence)
		}
	})
}
