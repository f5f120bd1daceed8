package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

func countFromOne(c *log.Config) { c.CountFromOne = true }

// onEveryLog runs a test with the settings of Raft, and with those of an external store.
func onEveryLog(t *testing.T, test func(t *testing.T, onLog func(*log.Config))) {
	t.Run("raft", func(t *testing.T) { test(t, func(*log.Config) {}) })
	t.Run("store", func(t *testing.T) { test(t, onStore) })
}

// campaignFromTheStart adds a member, and has every node declare a scope, before the cluster has a registrar.
func (b *bench) campaignFromTheStart(t *testing.T) *benchMember {
	for _, n := range b.others(nil) {
		n.ask(coretest.Declare("d", "s"))
	}
	return willing(t, b.join("m", 1, 2*time.Second))
}

func (b *bench) firstFence(m *benchMember) (fence uint64) {
	b.t.Helper()
	b.until(20*time.Second, "leader", func() bool {
		token, holds := m.member.Holds("s", b.now)
		fence = token.Fence
		return holds
	})
	return fence
}

func TestANewClusterStartsFromTheClockWithoutDelay(t *testing.T) {
	onEveryLog(t, func(t *testing.T, onLog func(*log.Config)) {
		counting := newBench(t, 3, func(c *log.Config) { onLog(c); countFromOne(c) })
		if fence := counting.firstFence(counting.campaignFromTheStart(t)); fence != 1 {
			t.Errorf("CountFromOne starts at %d", fence)
		}
		b := newBench(t, 3, onLog)
		least := registry.JumpTo(0, b.nodes[1].Wall())
		if fence := b.firstFence(b.campaignFromTheStart(t)); fence < least || fence > registry.JumpTo(0, b.nodes[1].Wall()) {
			t.Errorf("the first fence is %d, and the clock started at %d", fence, least)
		}
		// A request that is sent before the bootstrap waits for that one commit.
		if late := b.now.Sub(counting.now); late > 10*time.Millisecond {
			t.Errorf("the first election takes %v longer than in a cluster that counts from 1", late)
		}
	})
}

func TestNoCrashDuringTheBootstrapLeavesSmallFences(t *testing.T) {
	onEveryLog(t, func(t *testing.T, onLog func(*log.Config)) {
		for step := range 12 {
			b := newBench(t, 3, onLog)
			least, m := registry.JumpTo(0, b.nodes[1].Wall()), b.campaignFromTheStart(t)
			var first core.NodeID
			b.until(5*time.Second, "registrar", func() bool {
				for _, n := range b.others(nil) {
					if n.replica.Status().IsRegistrar {
						first = n.id
					}
				}
				return first != 0
			})
			b.run(time.Duration(step) * time.Millisecond)
			b.nodes[first].down = true
			b.run(time.Duration(step%2) * 2 * time.Second) // either it or another node goes on
			b.start(first)
			b.nodes[first].ask(coretest.Declare("d", "s"))
			if fence := b.firstFence(m); fence < least {
				t.Errorf("after a crash %d ms into the first term, the first fence is %d", step, fence)
			}
		}
	})
}

func TestAnExistingClusterKeepsItsFences(t *testing.T) {
	onEveryLog(t, func(t *testing.T, onLog func(*log.Config)) {
		b := newBench(t, 3, func(c *log.Config) { onLog(c); countFromOne(c) })
		b.firstFence(b.campaignFromTheStart(t))
		for _, n := range b.others(nil) {
			n.cfg.CountFromOne = false
			b.start(n.id)
		}
		b.run(5 * time.Second)
		if next := b.registry().NextFence(); next > 5 {
			t.Errorf("the next fence is %d", next)
		}
	})
}

// The jump begins a second formation, in which one member with a single scope would not wait.
func TestANewClusterWaitsForItsFirstMembers(t *testing.T) {
	b := newBench(t, 1, func(c *log.Config) { c.FormationMembers = 2 })
	b.run(2 * time.Second)
	b.lines(t, "declare s")
	coretest.Must(0, b.join("m", 1, time.Minute).member.Stand(&logpb.Selector{Id: "s"}, 0))
	b.run(core.DefaultFormationWindow / 2)
	if token, led := b.registry().Token("s"); led {
		t.Errorf("%s leads before the second member has come", token.LeaderID)
	}
	b.until(core.DefaultFormationWindow, "leader", func() bool { _, led := b.registry().Token("s"); return led })
}

// In a store, a new cluster's revisions differ from the indexes of its entries.
func TestANewClusterOverAStorePublishesItsRecordsAndRestarts(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { onStore(c); c.SnapshotEntries = 5 })
	b.run(2 * time.Second)
	for i := range 30 {
		b.do(coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	b.run(time.Second)
	b.start(1) // from a snapshot
	b.run(3 * time.Second)
	head, _ := b.registry().History().Head()
	// The mark is written before an entry is applied, so a restart shows the last entry again.
	if published := b.store.model.Head.Published; published != head || uint64(len(b.records[1])) != head+1 {
		t.Errorf("of %d records, %d are published, and the restarted node has shown %d", head, published, len(b.records[1]))
	}
	b.same()
}

const heldFor = "the place holds backups"

func (n *benchNode) reportsHold() bool {
	s := n.replica.Status()
	return s.NotReadyCode == log.BootstrapHeld && s.NotReadyReason == heldFor
}

func TestOneNodesHoldPreventsTheBootstrap(t *testing.T) {
	onEveryLog(t, func(t *testing.T, onLog func(*log.Config)) {
		for _, size := range []int{1, 3} {
			b := newBench(t, size, func(c *log.Config) {
				if onLog(c); c.ID == 1 {
					c.BootstrapHold = heldFor
				}
			})
			held, m := b.nodes[1], b.campaignFromTheStart(t)
			b.run(10 * time.Second)
			for _, n := range b.others(nil) {
				if s := n.replica.Status(); s.Committed > 1 || s.Registrar != 0 || n.reportsHold() != (n == held) {
					t.Fatalf("node %d of %d has the status %+v", n.id, size, s)
				}
			}
			held.inbox = append(held.inbox, log.Input{BootstrapHold: new("")})
			held.ask(coretest.Declare("again", "s"))
			b.firstFence(m)
		}
	})
}

func TestAHoldDoesNotAffectAnExistingCluster(t *testing.T) {
	onEveryLog(t, func(t *testing.T, onLog func(*log.Config)) {
		b := newBench(t, 3, onLog)
		b.firstFence(b.campaignFromTheStart(t))
		for _, n := range b.others(nil) {
			n.cfg.BootstrapHold = heldFor
		}
		if b.nodes[1].cfg.Store { // a new node needs no data
			b.nodes[1].log = &benchLog{}
		}
		b.startAll()
		for _, n := range b.others(nil) {
			b.until(10*time.Second, "readiness", func() bool {
				if n.reportsHold() {
					t.Fatalf("node %d reports the hold", n.id)
				}
				return n.replica.Status().Ready
			})
		}
	})
}

// The advice to restore would be wrong while a stopped node still has the log.
func TestAHoldIsNotReportedBeforeEveryVoterHasAnswered(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	for _, n := range b.others(nil) {
		n.down, n.cfg.BootstrapHold = true, heldFor
	}
	one := b.wipe(1)
	b.wipe(2)
	if b.run(10 * time.Second); one.reportsHold() {
		t.Error("the hold is reported, although node 3 has not answered")
	}
	b.start(3)
	b.halts(one)
}
