package log

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Pace is what a Raft registrar says about its timing with each heartbeat. Older releases say nothing.
type Pace struct {
	// Heartbeat is the time until the next heartbeat. It is 0 while the registrar keeps its HeartbeatInterval.
	Heartbeat time.Duration
	// RoundTrip is how long a majority usually takes to answer the registrar. It is 0 until that has been measured.
	RoundTrip time.Duration
}

// beatsPerLease leaves a member more than half of its lease after the followers have missed three heartbeats.
const beatsPerLease = 10

// HeartbeatFor returns the interval of heartbeats for a shortest live TTL and a round-trip time.
func (c *Config) HeartbeatFor(ttl, rtt time.Duration) time.Duration {
	if c.Store || c.DirectTTL != 0 || c.MinHeartbeatInterval == 0 {
		return c.HeartbeatInterval
	}
	return min(max(ttl/beatsPerLease, 2*rtt, c.MinHeartbeatInterval), c.HeartbeatInterval)
}

// Round trips that [Config.Outlasts] counts. sim/slow_links_test.go checks them.
const (
	// outageRoundTrips are those of a keepalive that is lost with the registrar (2), of the election (3), of a new
	// keepalive (3), and of cancelling a mark of unresponsiveness (2).
	outageRoundTrips = 10
	// moveRoundTrips are those of a member whose own node falls silent: the usual time of an answer (4), a new
	// connection (4), a keepalive (3), and cancelling the mark (2).
	moveRoundTrips = 13
)

// electionWrites is the time that [Config.Outlasts] allows for the disk writes of a Raft election.
const electionWrites = 25 * time.Millisecond

// Outlasts reports whether a member renews a lease of ttl in time although any one node falls silent, if every round trip takes rtt.
func (c *Config) Outlasts(ttl, rtt time.Duration) bool {
	interval, beat := core.KeepaliveInterval(ttl), c.HeartbeatFor(ttl, rtt)
	// A member sends its next keepalive after the election, unless its node has kept the last one.
	next := electionWrites + max(0, interval-core.MaxKeepaliveWait)
	stays := max(3*beat, c.ElectionTimeout/2) + next
	switch {
	case c.Store:
		stays = 2*c.ElectionTimeout + interval
	case beat < c.HeartbeatInterval:
		stays = 3*beat + next
	}
	moves := min(interval, time.Second) + ttl/10 // it leaves a silent node as the SDK does
	margin := ttl / 10                           // the SDK stops its leaders this long before the lease ends
	return interval+beat+max(stays+outageRoundTrips*rtt, moves+moveRoundTrips*rtt)+margin <= c.Epsilon.Shrink(ttl)
}

// SafeTTL returns the shortest TTL, in steps of 50 ms and at most [core.MaxTTL], for which [Config.Outlasts] holds.
func (c *Config) SafeTTL(rtt time.Duration) time.Duration {
	ttl := core.MinTTL
	for ttl < core.MaxTTL && !c.Outlasts(ttl, rtt) {
		ttl += 50 * time.Millisecond
	}
	return ttl
}
