package sim

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// exitKey is the secret that the current incarnation of a member's process has given to its witness.
func (m *member) exitKey() string { return "key of " + m.processName() }

func (m *member) exitLabels() map[string]string {
	return map[string]string{registry.ExitDigestLabel: registry.ExitDigest(m.exitKey())}
}

func witnessedExits() Scenario {
	s := baseline("witnessed-exits", "members crash or pause beside witnesses that die, lag and repeat their reports")
	s.Members = 6
	s.Faults = []FaultRate{
		fault("member-witnessed", 900*ms, 100*ms, 5*sec),
		fault("replica-crash", 9*sec, 100*ms, 2*sec),
		fault("isolate-registrar", 9*sec, 300*ms, 2*sec),
	}
	return s
}

// strikeWitnessed kills or pauses a member that has a witness. The witness may be dead, may lag by up to d, and may
// repeat its report for up to d, by when the member has usually restarted.
func (n *nemesis) strikeWitnessed(d time.Duration) {
	m := n.anyMember()
	if !m.Up {
		return
	}
	if n.rng.IntN(3) == 0 {
		n.w.tracef(m.member, "%s is paused for %v", m.processName(), d)
		n.pause(&m.process, d)
	} else {
		n.kill(m)
	}
	lag := time.Duration(0)
	if n.rng.IntN(3) == 0 {
		lag = spread(n.rng, d/2)
	}
	for range n.rng.IntN(4) { // 0: the witness is dead
		n.w.witness(m, n.anyReplica(), lag)
		lag += spread(n.rng, d/4)
	}
}

// reportRoundTrips is how many round trips a report waits for before it is sent: those of TCP and of TLS.
const reportRoundTrips = 2

// witness looks at a member's process now. If that has exited, it reports to a replica after a lag.
func (w *World) witness(m *member, to *replica, lag time.Duration) {
	if m.Up {
		return
	}
	key, name := m.exitKey(), m.processName()
	w.checks.causes.exited[m.session] = true
	w.After(lag+2*reportRoundTrips*w.network.Delay(m.at, to.at), func() {
		w.network.Send(m.at, to.at, func() {
			if to.Up && to.core != nil {
				w.tracef(m.member, "the witness tells %s that %s has exited", to.Name, name)
				w.endWitnessed(to, key)
			}
		})
	})
}

// endWitnessed does what a node's API does with an exit key.
func (w *World) endWitnessed(node *replica, key string) {
	g := node.core.Registry()
	for _, id := range g.WitnessedSessions(key) {
		w.workload.tags++
		node.receive(log.Input{Request: &log.RequestInput{Tag: w.workload.tags, Command: exitCommand(g, id)}})
	}
}

func exitCommand(g *registry.Registry, id core.SessionID) *logpb.Command {
	return &logpb.Command{
		RequestId: fmt.Sprintf("exit/%d", id), Actor: "witness", Base: g.Revision(),
		Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id), Exited: true}},
	}
}
