package raft

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// How the timing follows the shortest lease.
//
// The registrar sends heartbeats faster while a short lease is live, and promises with each when the next will follow. A
// follower campaigns after three promised intervals. It never hurries without a promise, so the nodes need not agree on their
// settings or release. Only that first campaign comes earlier: further campaigns, and the registrar's check of its quorum,
// keep the configured timeout. A member's TTL therefore cannot keep a slow cluster from electing a registrar.

// pace is the state of that timing.
type pace struct {
	log.Pace // the registrar's latest, which may be this replica's

	raftTickAt core.Time // raft counts its timeouts in ticks, so they keep the configured interval
	timed      uint64    // the check whose round trip is being measured; 0: none
	timedFrom  core.Time
	firstTimes []time.Duration // the round trips that were measured before there was an average

	promised, former promise // of the registrar, and of the one that it replaced
	delays           delays
}

// promise says by when a registrar will be heard again.
type promise struct {
	from   core.NodeID // 0: there is no promise
	at, by core.Time
}

// delays remembers the silences before late heartbeats.
type delays struct {
	longest [4]time.Duration // the two longest of the current period, then those of the period before
	until   core.Time        // the end of the current period
}

// delayTimeouts is the length of such a period, in election timeouts.
const delayTimeouts = 10

// noteDelay records a heartbeat that is clearly late. Its sender may have been paused since the previous one. A delay of an
// election timeout shows a failure, not a busy machine.
func (l *Log) noteDelay(previous, due core.Time) {
	c := &l.env.Config
	if late := l.env.Now.Sub(due); late > c.MinHeartbeatInterval/2 && late < c.ElectionTimeout {
		l.pace.delays.add(l.env.Now.Sub(previous))
	}
}

func (d *delays) add(pause time.Duration) {
	d.longest[0], d.longest[1] = max(d.longest[0], pause), max(d.longest[1], min(d.longest[0], pause))
}

// steadyBeat returns the shortest interval at which recent delays would depose no registrar. It ignores the longest delay,
// so that a single pause does not leave short leases unprotected.
func (l *Log) steadyBeat() time.Duration {
	d := &l.pace.delays
	if l.env.Now >= d.until {
		*d = delays{longest: [4]time.Duration{2: d.longest[0], 3: d.longest[1]}}
		d.until = l.env.Now.Add(delayTimeouts * l.env.Config.ElectionTimeout)
	}
	return d.floor()
}

func (d *delays) floor() time.Duration {
	sorted := d.longest
	slices.Sort(sorted[:])
	return sorted[2] / 2 // a heartbeat may be late by two intervals
}

// beat sends the registrar's heartbeat.
func (l *Log) beat() {
	now, p := l.env.Now, &l.pace
	if p.Heartbeat == 0 && l.env.Slack == 0 {
		p.raftTickAt = l.nextTick
	}
	if now >= p.raftTickAt {
		// One tick, however late it comes: messages that arrived while the process stood
		// still have been stepped, but others are still on their way.
		l.node.Tick()
		c := &l.env.Config
		ticks := max(2, c.ElectionTimeout/c.HeartbeatInterval) // after which raft checks its quorum
		p.raftTickAt = max(p.raftTickAt.Add(c.HeartbeatInterval+l.env.Slack/ticks), now)
	} else {
		l.node.ReadIndex(nil) // raft has no other call that sends heartbeats without counting a tick
	}
	l.repeatCheck()
	l.scheduleBeat()
}

// wantedBeat returns the interval that suits the leases, the network and the machines. A registrar hurries only once its term
// is open, because it cannot send heartbeats while it writes its first entry.
func (l *Log) wantedBeat() time.Duration {
	c, rtt := &l.env.Config, l.pace.RoundTrip
	if !l.env.TermOpen || rtt == 0 || len(l.confState.GetVoters()) == 1 {
		return c.HeartbeatInterval
	}
	return min(max(c.HeartbeatFor(l.env.Registry.ShortestTTL(), rtt), l.steadyBeat()), c.HeartbeatInterval)
}

// scheduleBeat chooses when the heartbeat after this one leaves.
func (l *Log) scheduleBeat() {
	c, p := &l.env.Config, &l.pace
	interval := l.wantedBeat()
	if c.HeartbeatFor(l.env.Registry.ShortestTTL(), 0) < c.HeartbeatInterval {
		l.noteDelay(l.tickedAt, l.nextTick)
	}
	if p.Heartbeat > 0 {
		interval = min(interval, p.Heartbeat*5/4) // a follower that misses this promise still hears the next heartbeat in time
	}
	p.Heartbeat = 0
	if interval < c.HeartbeatInterval {
		p.Heartbeat = interval
	}
	l.tickedAt, l.nextTick = l.env.Now, l.env.Now.Add(interval)
}

// timeCheck must be called when a check begins. raft holds back those that precede the term's first entry.
func (l *Log) timeCheck(check uint64) {
	if l.env.TermOpen {
		l.pace.timed, l.pace.timedFrom = check, l.env.Now
	}
}

// firstChecks is how many round trips are measured before the shortest starts the average. Starting nodes answer slowly.
const firstChecks = 3

// checkTimed must be called when a check is confirmed. A single slow answer moves the average only a little.
func (l *Log) checkTimed(check uint64) {
	p := &l.pace
	if check != p.timed {
		return
	}
	took := max(l.env.Now.Sub(p.timedFrom), time.Microsecond)
	p.timed = 0
	if p.RoundTrip > 0 {
		p.RoundTrip += (min(took, 2*p.RoundTrip+time.Millisecond) - p.RoundTrip) / 8
	} else if p.firstTimes = append(p.firstTimes, took); len(p.firstTimes) == firstChecks {
		p.RoundTrip, p.firstTimes = slices.Min(p.firstTimes), nil
	}
}

// promiseKept must be called for every message. One from a deposed registrar shows that it was only late.
func (l *Log) promiseKept(from core.NodeID) {
	if p := l.takePromise(from); p.from != 0 {
		l.noteDelay(p.at, p.by)
	}
}

// takePromise removes a node's promise, and returns it.
func (l *Log) takePromise(from core.NodeID) (taken promise) {
	for _, p := range [...]*promise{&l.pace.promised, &l.pace.former} {
		if p.from == from {
			taken, *p = *p, promise{}
		}
	}
	return taken
}

// heardRegistrar restarts the follower's wait after a message of the current registrar.
func (l *Log) heardRegistrar(m *log.Message) {
	now, c, p := l.env.Now, &l.env.Config, &l.pace
	l.yield, l.confirmedAt = yielding{}, now
	if l.doubts(m.Raft) {
		return
	}
	l.timer.Heard(now)
	l.awaitsTurn = true
	if p.promised.from != 0 {
		p.former, p.promised = p.promised, promise{}
	}
	p.Pace = m.Pace
	beat := max(m.Pace.Heartbeat, c.HeartbeatFor(0, 0), l.steadyBeat())
	if m.Pace.Heartbeat == 0 {
		return
	}
	p.promised = promise{m.From, now, now.Add(m.Pace.Heartbeat)}
	if beat < c.HeartbeatInterval {
		l.timer.Hurry(now, 3*beat)
	}
}

// holdToPromise must be called when another follower campaigns. This one then votes after three promised intervals, whatever
// delays it has seen. Those may be its own pauses or its own link, since a late registrar would have slowed the rival too.
func (l *Log) holdToPromise() {
	c, p := &l.env.Config, &l.pace
	if beat := max(p.Heartbeat, c.HeartbeatFor(0, 0)); p.promised.from == l.Lead().Leader && beat < c.HeartbeatInterval {
		l.timer.ForgetAt = min(l.timer.ForgetAt, max(p.promised.at.Add(3*beat), l.env.Now))
	}
}
