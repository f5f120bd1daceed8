package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
)

// damage restarts a node whose log has returned to an earlier state. Its commit index and audit
// trail stay.
func (b *bench) damage(n *benchNode, left log.Boot) {
	boot := &n.log.boot
	boot.Damage = &log.Damage{Reason: "a flipped bit", MaxTerm: boot.HardState.GetTerm()}
	boot.HardState = &raftpb.HardState{Term: new(left.HardState.GetTerm()), Vote: new(left.HardState.GetVote()), Commit: boot.HardState.Commit}
	boot.Snapshot, boot.Entries = left.Snapshot, left.Entries
	b.start(n.id)
}

// declareMany commits one entry for each new scope.
func (b *bench) declareMany(prefix string, scopes int) {
	for i := range scopes {
		b.mustDo(coretest.Declare(fmt.Sprint(prefix, i), fmt.Sprint(prefix, i)))
	}
	b.run(200 * time.Millisecond)
}

func (b *bench) awaitRepair(n *benchNode) {
	b.t.Helper()
	b.until(5*time.Second, "repair", func() bool { return n.replica.Status().Ready })
	if n.log.boot.Damage != nil || n.replica.Status().Recovering {
		b.t.Fatalf("node %d is ready and still damaged", n.id)
	}
	b.run(time.Second)
	b.same()
	n.audited()
}

func (b *bench) wantNoRegistrar() {
	b.t.Helper()
	for range 50 {
		b.run(100 * time.Millisecond)
		for _, n := range b.nodes {
			if !n.down && n.replica.Status().IsRegistrar {
				b.t.Fatalf("node %d was elected", n.id)
			}
		}
	}
}

// The registrar has counted the lost entries as acknowledged, and raft never resends those.
func TestADamagedLogIsRefilled(t *testing.T) {
	for name, c := range map[string]struct {
		registrar, losesAll bool
		snapshotEntries     uint64
	}{
		"a follower loses entries":        {},
		"the registrar loses entries":     {registrar: true},
		"a log without snapshots is lost": {losesAll: true},
		"the snapshot is lost":            {losesAll: true, snapshotEntries: 8},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 3, func(cfg *log.Config) { cfg.SnapshotEntries = c.snapshotEntries })
			b.run(2 * time.Second)
			n := b.others(b.registrar())[0]
			if c.registrar {
				n = b.registrar()
			}
			left := n.log.boot
			if c.losesAll {
				left = log.Boot{}
			}
			b.declareMany("s", 13)
			b.damage(n, left)
			b.awaitRepair(n)

			// It votes again: the cluster survives the loss of another node.
			b.others(n)[0].down = true
			b.run(3 * time.Second)
			b.declareMany("t", 1)
		})
	}
}

// Only the registrar and the damaged node held the newest entries.
func TestADamagedNodeElectsNobody(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	lead := b.registrar()
	damaged, behind := b.others(lead)[0], b.others(lead)[1]
	left := damaged.log.boot
	behind.down = true
	b.declareMany("s", 3)
	lead.down = true
	b.damage(damaged, left)
	b.start(behind.id)
	b.wantNoRegistrar()
	b.start(damaged.id) // a restart does not end the recovery
	b.wantNoRegistrar()
	if s := damaged.replica.Status(); s.Ready || !s.Recovering || s.Campaigns != 0 || s.NotReadyCode != log.LogDamaged || !strings.Contains(s.NotReadyReason, "a flipped bit") {
		t.Errorf("%+v", s)
	}
	b.start(lead.id)
	b.awaitRepair(damaged)
	if _, kept := damaged.replica.Registry().Scope("s2"); !kept {
		t.Error("an acknowledged command is lost")
	}
}

// A node helped to depose a registrar, and forgot that term. The deposed registrar must not
// commit anything with its help.
func TestADamagedNodeDoesNotReturnToAForgottenTerm(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	deposed := b.registrar()
	damaged, third := b.others(deposed)[0], b.others(deposed)[1]
	left := damaged.log.boot
	deposed.still, deposed.cut = true, true
	b.run(3 * time.Second)
	b.declareMany("s", 1)
	third.cut, deposed.still, deposed.cut = true, false, false
	b.damage(damaged, left)
	tag := deposed.ask(coretest.Declare("late", "late"))
	b.run(2 * time.Second)
	if r := deposed.done[tag]; r != nil {
		t.Fatalf("the deposed registrar answered %v", r)
	}
	third.cut = false
	b.awaitRepair(damaged)
}

// Entries of an old term do not prove that the log is complete.
func TestARecoveryContinuesAfterAPartialRefill(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.others(b.registrar())[0]
	left := n.log.boot
	b.declareMany("s", 5)
	b.damage(n, left)
	bound := n.log.boot.Damage.MaxTerm
	b.hook = func(m log.Message) bool {
		if m.To == n.id && m.Raft.GetType() == raftpb.MsgApp {
			m.Raft.Entries = slices.DeleteFunc(slices.Clone(m.Raft.Entries), func(e *raftpb.Entry) bool { return e.GetTerm() > bound })
		}
		return false
	}
	b.until(5*time.Second, "old entries", func() bool { return len(n.log.boot.Entries) > len(left.Entries) })
	b.start(n.id)
	if !n.replica.Status().Recovering {
		t.Fatal("the recovery ended early")
	}
	b.hook = nil
	b.awaitRepair(n)
}

func TestTwoDamagedNodes(t *testing.T) {
	for nodes, recovers := range map[int]bool{3: false, 5: true} {
		t.Run(fmt.Sprint("of ", nodes), func(t *testing.T) {
			b := newBench(t, nodes, nil)
			b.run(2 * time.Second)
			damaged := b.others(b.registrar())[:2]
			left := []log.Boot{damaged[0].log.boot, damaged[1].log.boot}
			b.declareMany("s", 3)
			for i, n := range damaged {
				b.damage(n, left[i])
			}
			if recovers {
				b.awaitRepair(damaged[0])
				b.awaitRepair(damaged[1])
				return
			}
			b.run(time.Second)
			b.wantNoRegistrar()
			if reason := damaged[0].replica.Status().NotReadyReason; !strings.Contains(reason, "leaderd restore") {
				t.Error(reason)
			}
		})
	}
}

func TestADamagedSoleVoterHalts(t *testing.T) {
	b := newBench(t, 1, nil)
	b.run(3 * time.Second)
	n := b.nodes[1]
	left := n.log.boot
	b.declareMany("s", 1)
	n.mayHalt = true
	b.damage(n, left)
	b.until(3*time.Second, "halt", func() bool { return n.halted != nil })
	if !errors.Is(n.halted, raft.ErrLostLog) || !strings.Contains(n.halted.Error(), "leaderd restore") || n.replica.Status().TermsLed != 0 {
		t.Error(n.halted)
	}
	n.wantUnstoredHalt(log.ErrNeedsOperator)
	n.halted = nil
	b.start(n.id)
	b.until(3*time.Second, "halt after a restart", func() bool { return n.halted != nil })
}

// The first node's configuration names only itself, and the others are out of reach at first.
func TestTheFirstNodeOfAGrownClusterRecovers(t *testing.T) {
	s := newNodeStory(t, 1, 10_000)
	s.run(3 * time.Second)
	for _, line := range []string{"boot n2", "add n2", "settle", "boot n3", "add n3", "settle"} {
		s.play(coretest.Parse(t, line))
	}
	s.isolate(1, true)
	s.damage(s.nodes[1], log.Boot{})
	s.run(3 * time.Second)
	s.isolate(1, false)
	s.awaitRepair(s.nodes[1])
}
