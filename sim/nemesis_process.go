package sim

import (
	"time"

	"github.com/omnirelay/leadership/core/log"
)

func (n *nemesis) crash(r *replica) {
	if r.Up {
		n.w.stats.Crashes++
		n.w.tracef(r.Name, "crashes")
		r.Kill()
	}
}

func (n *nemesis) crashAll(time.Duration) {
	for _, r := range n.w.replicas {
		n.crash(r)
	}
}

// reboot restarts the machine: its clock starts with another reading.
func (n *nemesis) reboot(r *replica) {
	n.crash(r)
	r.Clock = n.w.newClock(n.rng)
}

func (n *nemesis) pauseReplica(d time.Duration) {
	r := n.anyReplica()
	if n.rng.IntN(2) == 0 {
		r = n.registrar()
	}
	n.w.tracef(r.Name, "is paused for %v", d)
	n.pause(&r.process, d)
}

// standStill keeps all replicas from their next turn for a moment, as when their machines are
// migrated. They wake one after another. It is too short to excuse a violation of liveness.
func (n *nemesis) standStill(d time.Duration) {
	n.w.health.stoodStill = n.w.Now + int64(d)
	first, registrar, beat := never, int64(0), time.Duration(0)
	for _, r := range n.w.replicas {
		if r.Up && !r.Paused {
			wakes := n.w.health.stoodStill + n.rng.Int64N(int64(10*ms))
			r.HoldUntil(wakes)
			if first = min(first, wakes); r.id == n.w.health.registrar {
				registrar, beat = wakes, r.status.Pace.Heartbeat
			}
		}
	}
	if beat > 0 && registrar-first > int64(beat/5) { // a follower that wakes waits for only 0.3 of a promised interval
		n.w.health.overslept = registrar
	}
}

func (n *nemesis) pauseMember(d time.Duration) {
	m := n.anyMember()
	n.w.tracef(m.member, "%s is paused for %v", m.processName(), d)
	n.pause(&m.process, d)
}

func (n *nemesis) pause(p *process, d time.Duration) {
	p.Pause(min(d, n.left()))
	n.lasting(d, func() {})
}

// stall makes a process wait at some of its port calls.
func (n *nemesis) stall(p *process, slow *int, d time.Duration) {
	n.stallBy(p, slow, d, 3+n.rng.IntN(60), []time.Duration{20 * ms, 300 * ms, 3 * sec}[n.rng.IntN(3)])
}

// stallBy makes one in oneIn port calls wait, for up to longest.
func (n *nemesis) stallBy(p *process, slow *int, d time.Duration, oneIn int, longest time.Duration) {
	*slow++
	p.StallOneIn, p.StallMax = oneIn, longest
	n.w.tracef(p.Name, "stalls at one in %d port calls for up to %v", p.StallOneIn, p.StallMax)
	n.lasting(d, func() {
		p.StallOneIn = 0
		n.recover(slow, longest)
	})
}

// handOver asks the registrar to hand the log over. The one message by which it does so may
// get lost.
func (n *nemesis) handOver(time.Duration) { n.askToHandOver(n.registrar()) }

func (n *nemesis) askToHandOver(r *replica) {
	n.w.health.handedOver, n.w.health.leaving = n.w.Now, term{}
	if r.status.IsRegistrar { // a candidate ignores the request, and may then win its term
		n.w.health.leaving = termOf(r)
	}
	n.loseHandOver = n.rng.IntN(3) == 0
	r.receive(log.Input{HandOver: true})
}

func (n *nemesis) slowDisk(r *replica, d time.Duration) {
	r.slow++
	r.disk.syncMax = []time.Duration{100 * ms, 600 * ms, 3 * sec}[n.rng.IntN(3)]
	longest := r.disk.syncMax
	r.disk.syncMin = longest / 10
	n.w.tracef(r.Name, "has a slow disk: a write takes up to %v", r.disk.syncMax)
	n.lasting(d, func() {
		n.recover(&r.slow, longest)
		r.disk.syncMin, r.disk.syncMax = n.w.scenario.SyncMin.D(), n.w.scenario.SyncMax.D()
	})
}

// recover ends a process's trouble once the last call that the fault slowed must have ended.
func (n *nemesis) recover(slow *int, longest time.Duration) {
	n.w.After(longest, func() {
		*slow--
		n.w.healthChanged()
	})
}

func (n *nemesis) crashMember(time.Duration) { n.kill(n.anyMember()) }

// restartNextMember kills the members in turn. Each starts again at once.
func (n *nemesis) restartNextMember(time.Duration) {
	m := n.w.members[n.restarts%len(n.w.members)]
	n.restarts, n.hasty = n.restarts+1, m.Up
	n.kill(m)
}

func (n *nemesis) kill(m *member) {
	if m.Up {
		n.w.stats.MemberCrashes++
		n.w.tracef(m.member, "%s crashes", m.processName())
		m.Kill()
	}
}

// bendClock changes the rate of one clock within the scenario's bound.
func (n *nemesis) bendClock(time.Duration) {
	if i := n.rng.IntN(len(n.w.replicas) + len(n.w.members)); i < len(n.w.replicas) {
		n.bend(&n.w.replicas[i].process)
	} else {
		n.bend(&n.w.members[i-len(n.w.replicas)].process)
	}
}

func (n *nemesis) bend(p *process) {
	ppm := n.w.scenario.Clocks.rate(n.rng)
	n.w.tracef(p.Name, "%s: the clock rate changes to %+d ppm", p.Name, ppm)
	p.SetClockRate(ppm)
}

// leapWalls moves the wall clocks of all nodes forward. That shrinks the registry's long timers, such as holds, the time
// to prepare and the lifetime of idle scopes.
func (n *nemesis) leapWalls(time.Duration) {
	by := pick(n.rng, 20*sec, 40*sec, 11*time.Minute, 50*time.Minute, 70*time.Minute, 70*time.Minute)
	n.w.tracef("", "all wall clocks leap forward by %v", by)
	for _, r := range n.w.replicas {
		r.wall += int64(by)
	}
}
