package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

const (
	fleetDelay = ms      // of every message
	fleetTurn  = 10 * ms // between the turns of a node
)

// fleet runs three real replicas and many real members in virtual time. [World] cannot hold so many, because its network
// and its checks grow with the square of the number of members.
type fleet struct {
	*kernel.Loop
	t         *testing.T
	rng       *rand.Rand
	handshake time.Duration // a node accepts one connection in this time
	nodes     []*fleetNode
	members   []*fleetMember // a member's connection has its index plus one

	gained, lost, renewals int
}

func newFleet(t *testing.T, handshake time.Duration) *fleet {
	f := &fleet{Loop: kernel.NewLoop(1, nil), t: t, handshake: handshake}
	f.rng = f.Source("fleet")
	voters := []core.NodeID{1, 2, 3}
	for _, id := range voters {
		config := log.Config{ID: id, Voters: voters, ClusterID: clusterID, Seed: f.rng.Uint64()}
		config.EnsureDefaults()
		r, err := corereplica.New(config, log.Boot{}, 0)
		f.must(err)
		n := &fleetNode{fleet: f, replica: r}
		n.drive = corereplica.NewDrive(r, n, n)
		f.nodes = append(f.nodes, n)
		f.After(fleetTurn, n.turn)
	}
	return f
}

func (f *fleet) must(err error) {
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) run(d time.Duration) { f.RunTo(f.Now + int64(d)) }

func (f *fleet) registrar() *fleetNode {
	for _, n := range f.nodes {
		if !n.dead && n.replica.Status().IsRegistrar {
			return n
		}
	}
	f.t.Fatal("there is no registrar")
	return nil
}

// join adds a member that campaigns for a scope of its own.
func (f *fleet) join(ttl time.Duration) {
	i := len(f.members)
	id := fmt.Sprint("member-", i)
	config := lease.MemberConfig{
		MemberID: id, Instance: id, TTL: ttl, Seed: f.rng.Uint64(), Labels: map[string]string{"host": id, "pid": "12345"},
	}
	c, err := lease.NewMember(config, core.Time(f.Now))
	f.must(err)
	f.must(c.Stand(&logpb.Selector{Id: id}, 0))
	m := &fleetMember{fleet: f, core: c, conn: core.ConnID(i + 1)}
	f.members = append(f.members, m)
	m.connect(f.nodes[i%len(f.nodes)])
}

// kill stops a node. Its members reconnect to the others in turn.
func (f *fleet) kill(victim *fleetNode) {
	victim.dead = true
	var others []*fleetNode
	for _, n := range f.nodes {
		if !n.dead {
			others = append(others, n)
		}
	}
	moved := 0
	for _, m := range f.members {
		if m.node == victim {
			m.connect(others[moved%len(others)])
			moved++
		}
	}
}

// fleetNode is a replica's world and its disk. It never restarts, so the disk stores nothing.
type fleetNode struct {
	fleet     *fleet
	replica   *corereplica.Replica
	drive     *corereplica.Drive
	inbox     []log.Input
	dead      bool
	acceptsAt int64 // when its queue of handshakes is empty
}

func (n *fleetNode) turn() {
	if !n.dead {
		n.fleet.must(n.drive.Turn())
		n.fleet.After(fleetTurn, n.turn)
	}
}

func (n *fleetNode) send(in log.Input) {
	if !n.dead {
		n.fleet.After(fleetDelay, func() { n.inbox = append(n.inbox, in) })
	}
}

func (n *fleetNode) Now() core.Time               { return core.Time(n.fleet.Now) }
func (n *fleetNode) Wall() int64                  { return n.fleet.Now }
func (*fleetNode) Persist(log.Batch) error        { return nil }
func (*fleetNode) Prepare(*raftpb.Snapshot) error { return nil }

func (n *fleetNode) Drain() (inputs []log.Input) {
	k := min(len(n.inbox), core.MaxMessagesPerTurn)
	inputs, n.inbox = n.inbox[:k:k], n.inbox[k:]
	return inputs
}

func (n *fleetNode) Emit(e corereplica.Emission) {
	for _, m := range e.Messages {
		n.fleet.nodes[m.To-1].send(log.Input{Message: &m})
	}
	for _, out := range e.Members {
		n.fleet.After(fleetDelay, func() { n.fleet.members[out.Conn-1].receive(out.Message) })
	}
	if e.Checkpoint != nil {
		n.send(e.Checkpoint.Take(n))
	}
}

type fleetMember struct {
	fleet *fleet
	core  *lease.Member
	conn  core.ConnID
	node  *fleetNode // nil while it connects
	dueAt int64
}

func (m *fleetMember) connect(n *fleetNode) {
	f := m.fleet
	m.node, n.acceptsAt = nil, max(n.acceptsAt, f.Now)+int64(f.handshake)
	f.At(n.acceptsAt, func() {
		m.node = n
		m.core.Attached(core.Time(f.Now))
		m.turn()
	})
}

func (m *fleetMember) receive(message core.ReplicaMessage) {
	if message.Ack != nil {
		m.fleet.renewals++
	}
	m.core.Step(core.Time(m.fleet.Now), message)
	m.turn()
}

func (m *fleetMember) turn() {
	f := m.fleet
	m.core.Tick(core.Time(f.Now))
	out := m.core.TakeOutput()
	for _, message := range out.Messages {
		for _, stand := range message.Command.GetOpenSession().GetStands() {
			stand.Declare = true // as the API does
		}
		if m.node != nil {
			m.node.send(log.Input{Member: &log.MemberInput{Conn: m.conn, Message: message}})
		}
	}
	for _, change := range out.Changes {
		switch change.Kind {
		case lease.ChangeGained:
			f.gained++
		case lease.ChangeLost:
			f.lost++
		}
	}
	if due := max(int64(m.core.Deadline()), f.Now+1); due < m.dueAt || m.dueAt <= f.Now {
		m.dueAt = due
		f.At(due, func() {
			if m.dueAt == due {
				m.turn()
			}
		})
	}
}
