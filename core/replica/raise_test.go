package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
)

// outdatedBench returns three nodes of an old release. A member on node 3 leads the scope "s".
func outdatedBench(t *testing.T, store bool) (*bench, *benchMember) {
	b := newBench(t, 3, func(c *log.Config) { c.Store, c.MaxVersion = store, outdatedProtocol })
	b.run(2 * time.Second)
	b.do(coretest.Declare("d", "s"))
	m := willing(t, b.join("m", 3, 30*time.Second))
	b.until(5*time.Second, "leader", func() bool { return b.leads(m, "s") })
	return b, m
}

func (b *bench) stop(ids ...core.NodeID) {
	for _, id := range ids {
		b.nodes[id].down = true
	}
}

func (b *bench) install(ids ...core.NodeID) {
	for _, id := range ids {
		b.nodes[id].cfg.MaxVersion = thisProtocol
		b.start(id)
	}
}

func (b *bench) untilServing(limit time.Duration, ids ...core.NodeID) {
	b.t.Helper()
	for _, id := range ids {
		b.until(limit, fmt.Sprintf("service on node %d", id), func() bool { return b.nodes[id].replica.Status().Ready })
	}
	b.wantRules(registry.OldestServed)
}

// An old node halts, and so fails the test, if the raise reaches it.
func TestTheRaiseWaitsForALiveOldNode(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		for _, upgraded := range [][]core.NodeID{{1}, {2}, {1, 2}} {
			b, m := outdatedBench(t, store)
			had, _ := m.member.Holds("s", b.now)
			b.install(upgraded...)
			b.run(15 * time.Second)
			b.wantRules(outdatedProtocol)
			for _, id := range upgraded {
				n := b.nodes[id]
				s := n.replica.Status()
				if s.Ready || s.NotReadyCode != log.AwaitsRaise || !strings.Contains(s.NotReadyReason, "node-3") || strings.Contains(s.NotReadyReason, n.cfg.VoterName(id)) {
					t.Errorf("node %d: ready %v, code %q: %q", id, s.Ready, s.NotReadyCode, s.NotReadyReason)
				}
				if r := b.doAt(n, coretest.Declare("refused", "t")); r.Code != string(core.CodeUnavailable) || r.Message != s.NotReadyReason {
					t.Errorf("node %d answers %v", id, r)
				}
			}
			if r := b.doAt(b.nodes[3], coretest.Declare("served", "u")); r.Code != "" || !b.leads(m, "s") {
				t.Fatalf("the old node answers %v; its member leads: %v", r, b.leads(m, "s"))
			}
			b.stop(1, 2, 3)
			b.install(1, 2, 3)
			b.untilServing(6*time.Second, 1, 2, 3)
			b.run(20 * time.Second)
			if now, _ := m.member.Holds("s", b.now); now.Fence != had.Fence {
				t.Errorf("the member has fence %d, and had %d", now.Fence, had.Fence)
			}
			b.same()
		}
	})
}

func TestANewRegistrarGivesTheLogToAnOldNode(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b, m := outdatedBench(t, store)
		b.stop(1, 2, 3)
		b.install(1, 2)
		b.run(2 * time.Second) // on Raft, one of them is elected
		one, two := b.nodes[1].replica.Status(), b.nodes[2].replica.Status()
		if one.TermOpen || two.TermOpen || store == (one.IsRegistrar || two.IsRegistrar) {
			t.Fatalf("while the old node is away: %+v and %+v", one, two)
		}
		b.start(3)
		b.run(15 * time.Second)
		b.wantRules(outdatedProtocol)
		if id := b.registrar().id; id != 3 || !b.leads(m, "s") {
			t.Errorf("node %d is the registrar; the member leads: %v", id, b.leads(m, "s"))
		}
	})
}

func TestANodeThatIsDownDelaysTheRaiseOnlyBriefly(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b, _ := outdatedBench(t, store)
		b.stop(1, 2, 3)
		b.install(1, 2)
		b.run(b.nodes[1].replica.env.Config.RaiseWait() - 100*time.Millisecond)
		b.wantRules(outdatedProtocol)
		b.untilServing(2*time.Second, 1, 2)

		// If it was only away, it halts without a verdict, and works once it is upgraded.
		old := b.nodes[3]
		old.mayHalt = true
		b.start(3)
		b.run(3 * time.Second)
		if old.halted == nil || old.log.boot.Verdict != nil {
			t.Fatalf("the old node halted with %v and the verdict %v", old.halted, old.log.boot.Verdict)
		}
		old.mayHalt = false
		b.install(3)
		b.untilServing(3*time.Second, 3)
		b.same()
	})
}

// Nodes on a store work without each other.
func TestAnOldNodeThatReachesOnlyTheStoreHoldsUpTheRaise(t *testing.T) {
	b, m := outdatedBench(t, true)
	b.hook = func(log.Message) bool { return true }
	b.install(1, 2)
	b.run(15 * time.Second)
	b.wantRules(outdatedProtocol)
	if !b.leads(m, "s") {
		t.Error("the old node's member has lost its scope")
	}
}

func TestAPauseOfTheRegistrarIsNoSilenceOfAnOldNode(t *testing.T) {
	b, _ := outdatedBench(t, false)
	b.stop(1, 2, 3)
	b.install(1, 2)
	b.run(2 * time.Second)
	b.now = b.now.Add(time.Minute)
	b.run(time.Second)
	b.wantRules(outdatedProtocol)
}
