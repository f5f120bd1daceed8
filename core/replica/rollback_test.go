package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
)

// restoreCopy restarts a node from an older copy of its disk. The test fails if the node then
// takes part in raft.
func (b *bench) restoreCopy(n *benchNode, older log.Boot) {
	n.log, n.mayHalt = &benchLog{boot: older}, true
	b.start(n.id)
	b.hook = func(m log.Message) bool {
		if m.From == n.id && m.Raft != nil && m.Raft.GetType() != raftpb.MsgPreVote {
			b.t.Errorf("the rolled-back node sends %v", m.Raft.GetType())
		}
		return false
	}
}

// The new registrar has no record of what the node acknowledged, but it followed that node.
func TestAFollowerProvesThatTheRegistrarWasRolledBack(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.registrar()
	older := n.log.boot
	b.declareMany("s", 3)
	n.down = true
	b.run(3 * time.Second)
	b.restoreCopy(n, older)
	b.halts(n)
	n.staysHalted(raft.ErrLostLog)
}

// The third node is down, so there is no registrar whose heartbeat could show the loss.
func TestAFormerRegistrarProvesThatAFollowerWasRolledBack(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n, third := b.others(b.registrar())[0], b.others(b.registrar())[1]
	older := n.log.boot
	b.declareMany("s", 3)
	n.down, third.down = true, true
	b.run(3 * time.Second)
	b.restoreCopy(n, older)
	b.halts(n)
}

// A restarted node has only its log as evidence.
func TestTheLogProvesThatAFormerRegistrarWasRolledBack(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	first := b.registrar()
	copies := b.copyDisks()
	first.down = true
	b.run(3 * time.Second)
	n := b.registrar()
	b.start(first.id)
	b.declareMany("s", 3)
	for _, o := range b.nodes {
		o.down = true
	}
	b.start(first.id)
	b.restoreCopy(n, copies[n.id].boot)
	b.halts(n)
}

// An operator who restores copies of different ages and asks for a jump has accepted the loss.
func TestAPendingJumpAcceptsARollback(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	first := b.registrar()
	copies := b.copyDisks()
	first.down = true
	b.run(3 * time.Second)
	b.declareMany("s", 3)
	n := b.registrar()
	n.log.boot, n.log.records = copies[n.id].boot, copies[n.id].records
	for _, o := range b.nodes {
		o.askJump(0)
	}
	b.startAll()
	b.run(5 * time.Second)
	b.same()
}

// A node that has become registrar since its start is ahead of the disk that it started with.
func TestALateAnswerIsNoProofOfARollback(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	lead := b.registrar()
	n, late := b.others(lead)[0], b.others(lead)[1]
	withheld := true
	b.hook = func(m log.Message) bool { return withheld && m.From == late.id && m.To == n.id }
	b.start(n.id)
	b.run(200 * time.Millisecond)
	lead.replica.askHandOver(n.id)
	b.until(time.Second, "handover", func() bool { return n.replica.Status().TermOpen })
	b.declareMany("s", 1)
	withheld = false
	b.run(time.Second)
	b.same()
}
