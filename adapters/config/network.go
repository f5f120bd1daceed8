package config

import (
	"time"

	"github.com/omnirelay/leadership/core/log"
)

// Timing holds the settings that depend on the network's round-trip time.
type Timing struct{ ElectionTimeout, LeaseDuration, MaxElectionWindow time.Duration }

// Round trips that [Config.TimingFor] counts. sim/slow_links_test.go checks them.
const (
	// electionRoundTrips fit into an election timeout, so that a first campaign is not overtaken.
	electionRoundTrips = 4
	// outageRoundTrips are those from the loss of the registrar to the next renewal.
	outageRoundTrips = 10
)

// timingStep is the precision of advised settings.
const timingStep = 100 * time.Millisecond

// TimingFor returns the smallest settings, but no smaller than those of c, with which the loss of the registrar costs
// no healthy leader its lease when every round trip takes rtt. A member's TTL must also be at least LeaseDuration.
func (c *Config) TimingFor(rtt time.Duration) Timing {
	roundUp := func(d time.Duration) time.Duration { return (d + timingStep - 1).Truncate(timingStep) }
	needed := *c
	needed.ElectionTimeout = max(c.ElectionTimeout, roundUp(electionRoundTrips*rtt))
	for !needed.leaseOutlastsOutage(rtt) {
		needed.LeaseDuration = roundUp(needed.LeaseDuration + 1)
	}
	if needed.Timing() != c.Timing() {
		needed.MaxElectionWindow = max(c.MaxElectionWindow, roundUp(needed.bothVanish().Sum.Worst+outageRoundTrips*rtt))
	}
	return needed.Timing()
}

// leaseOutlastsOutage reports whether a member renews its lease in time although the registrar falls silent.
func (c *Config) leaseOutlastsOutage(rtt time.Duration) bool {
	return c.logTiming().Outlasts(c.LeaseDuration, rtt)
}

// SafeTTL returns the shortest TTL with which a healthy member keeps its lease when any one node is lost, if every round
// trip takes rtt. Round trips below 1 ms count as 1 ms.
func (c *Config) SafeTTL(rtt time.Duration) time.Duration {
	return c.logTiming().SafeTTL(max(rtt, assumedRoundTrip.Usual))
}

func (c *Config) logTiming() *log.Config {
	return &log.Config{
		Store: c.Registry.External(), Epsilon: c.ClockDrift, ElectionTimeout: c.ElectionTimeout,
		HeartbeatInterval: c.HeartbeatInterval, MinHeartbeatInterval: c.MinHeartbeatInterval,
	}
}

// GapsAt is [Config.Gaps] for a network in which every round trip takes rtt.
func (c *Config) GapsAt(rtt time.Duration) []Gap {
	far := *c
	far.rtt = rtt
	return far.Gaps()
}

// Timing returns the settings of c that [Config.TimingFor] may raise.
func (c *Config) Timing() Timing {
	return Timing{c.ElectionTimeout, c.LeaseDuration, c.MaxElectionWindow}
}

// ToleratedRTT returns the longest round trip, in steps of 5 ms, for which the settings of c suffice.
func (c *Config) ToleratedRTT() (rtt time.Duration) {
	const step = 5 * time.Millisecond
	for electionRoundTrips*(rtt+step) <= c.ElectionTimeout && c.leaseOutlastsOutage(rtt+step) {
		rtt += step
	}
	return rtt
}
