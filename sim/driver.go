package sim

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
)

// driver decides what a world does by itself: how processes are configured, when they restart, and what is timed.
// A scenario is played by a randomRun. Scripts and the SLA study have their own drivers.
type driver interface {
	begin()
	finish()
	configureReplica(c *log.Config)
	configureMember(c *lease.MemberConfig)
	// clientOf returns the client library that keeps a connection.
	clientOf(c *conn) client

	replicaEnded(r *replica)
	memberEnded(m *member)
	// healthChanged is called when a fault begins or ends.
	healthChanged()
	// gained and lost are called when a member learns that it leads a scope, or no longer does.
	gained(m *member, t core.Token)
	lost(m *member, t core.Token, reason string)
	effectAccepted(e effect)
}

// client is the part of a member's process that decides when to change to another replica.
type client interface {
	// keeps reports whether a connection other than the member's latest is still open.
	keeps(c *conn) bool
	sent(c *conn, m core.MemberMessage)
	heard(c *conn)
	// arrives reports whether the replica takes a message that has reached its machine.
	arrives(c *conn) bool
	// replicaDied is called when the process at the other end has ended.
	replicaDied(c *conn)
	// reportsBreaks reports whether a replica can tell a broken connection from a closed one.
	reportsBreaks() bool
}

// randomRun drives a world in which faults and restarts happen at random. It checks liveness and times the failovers.
type randomRun struct {
	w         *World
	failovers *failoverMeter
}

func (r *randomRun) begin()                              { r.sample() }
func (r *randomRun) finish()                             { r.failovers.finish() }
func (r *randomRun) configureReplica(*log.Config)        {}
func (r *randomRun) configureMember(*lease.MemberConfig) {}
func (r *randomRun) clientOf(*conn) client               { return plainClient{r.w} }
func (r *randomRun) gained(m *member, t core.Token)      { r.failovers.gained(m, t) }
func (r *randomRun) effectAccepted(effect)               {}

func (r *randomRun) lost(_ *member, t core.Token, reason string) { r.failovers.lost(t, reason) }

// sample checks liveness at regular intervals.
func (r *randomRun) sample() {
	r.w.measure()
	r.w.checkLiveness()
	r.w.After(sampleEvery, r.sample)
}

func (r *randomRun) healthChanged() {
	r.failovers.observe()
	r.w.measure()
}

func (r *randomRun) replicaEnded(ended *replica) {
	if !ended.gone {
		r.w.After(r.w.nemesis.downtime(), ended.boot)
	}
}

// memberEnded restarts a member. Sometimes the new process can prove that its predecessor is dead, as a node's member can.
func (r *randomRun) memberEnded(m *member) {
	r.failovers.ended(m)
	if !m.closing && !r.w.scenario.Uniform && r.w.nemesis.rng.IntN(3) == 0 {
		m.replaces = m.session
	}
	r.w.After(r.w.nemesis.downtime(), m.boot)
}

// plainClient keeps one connection, and leaves it when the member's patience ends or the replica is known to be dead.
type plainClient struct{ w *World }

func (plainClient) keeps(*conn) bool               { return false }
func (plainClient) sent(*conn, core.MemberMessage) {}
func (plainClient) heard(*conn)                    {}
func (plainClient) arrives(c *conn) bool           { return c.replicaRuns() }
func (p plainClient) reportsBreaks() bool          { return p.w.gossip.on() }

// replicaDied makes the member reconnect when the notice arrives. The notice may be lost.
func (p plainClient) replicaDied(c *conn) {
	if p.w.network.Chance(200) {
		return
	}
	p.w.network.Send(c.replica.at, c.member.at, func() {
		if c.current() {
			c.member.reconnect()
		}
	})
}
