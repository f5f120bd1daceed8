package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// takeover is a cluster on a store with the default timing. The leader of "s" is attached to the registrar, and a
// bystander, which leads "t" and waits for "s", to another node.
type takeover struct {
	*bench
	old               *benchNode
	leader, bystander *benchMember
}

func newTakeover(t *testing.T, phase time.Duration) *takeover {
	b := newBench(t, 3, func(c *log.Config) { onStore(c); c.ElectionTimeout, c.RebalanceInterval = time.Second, -1 })
	b.run(time.Second + phase)
	b.do(coretest.Declare("d1", "s"))
	k := &takeover{bench: b, old: b.registrar()}
	k.leader = willing(t, b.join("leader", k.old.id, core.DefaultTTL))
	b.until(5*time.Second, "leader", func() bool { return b.leads(k.leader, "s") })
	k.bystander = willing(t, b.join("bystander", b.others(k.old)[0].id, core.DefaultTTL))
	b.run(100 * time.Millisecond)
	b.do(coretest.Declare("d2", "t"))
	b.until(5*time.Second, "second leader", func() bool { return b.leads(k.bystander, "t") })
	b.run(time.Second + 7*phase%(400*time.Millisecond))
	return k
}

// failover runs until the bystander leads "s", and returns how long that took.
func (k *takeover) failover() time.Duration {
	k.t.Helper()
	from := k.now
	k.until(10*time.Second, "successor", func() bool { return k.leads(k.bystander, "s") })
	if k.leads(k.leader, "s") {
		k.t.Fatalf("two leaders after %v", k.now.Sub(from))
	}
	return k.now.Sub(from)
}

func TestAKilledRegistrarOnAStoreCostsOneTTL(t *testing.T) {
	for phase := time.Duration(0); phase < 400*time.Millisecond; phase += 19 * time.Millisecond {
		k := newTakeover(t, phase)
		session := k.bystander.member.Session()
		k.die(k.old)
		if took := k.failover(); took > core.DefaultTTL+150*time.Millisecond {
			t.Errorf("phase %v: the failover took %v", phase, took)
		}
		if k.bystander.member.Session() != session || !k.leads(k.bystander, "t") {
			t.Errorf("phase %v: the bystander lost its lease", phase)
		}
	}
}

// A registrar of release 0.2 promises no confirm window, so its successor waits for a whole TTL.
func TestARegistrarWithoutAConfirmWindowIsWaitedOut(t *testing.T) {
	k := newTakeover(t, 0)
	k.store.model.Head.Lead.ConfirmWindowNs = 0
	k.run(time.Second)
	k.die(k.old)
	k.until(2*time.Second, "takeover", func() bool { return k.store.model.Head.Lead.Holder != uint64(k.old.id) })
	if took := k.failover(); took < core.DefaultTTL {
		t.Errorf("the lease was ended %v after the takeover", took)
	}
}

// A takeover is delayed while the registrar resumes and renews a lease. The successor has not seen those heartbeats.
func TestUnseenHeartbeatsCount(t *testing.T) {
	k := newTakeover(t, 0)
	successor := k.others(k.old)[0]
	k.old.still = true
	successor.inbox = append(successor.inbox, log.Input{Unreachable: k.old.id})
	k.until(time.Second, "campaign", func() bool {
		return k.store.pending(successor, func(c *store.Call) bool { return c.Append != nil }) != nil
	})
	successor.still, k.old.still = true, false
	for _, c := range k.store.calls {
		if c.node == successor {
			c.at = k.now.Add(700 * time.Millisecond)
		}
	}
	k.run(699 * time.Millisecond)
	successor.still, k.old.down = false, true
	k.failover()
	if k.registrar() != successor {
		t.Error("the delayed takeover did not succeed")
	}
}

// Checks for a short TTL fall between the heartbeats.
func TestChecksStayWithinTheConfirmWindow(t *testing.T) {
	k := newTakeover(t, 0)
	k.join("hurried", k.old.id, 300*time.Millisecond)
	wroteAt, reads := k.now, 0
	k.store.lose = func(n *benchNode, c *store.Call) (bool, bool) {
		switch {
		case c.Append != nil || c.Confirm != nil && c.Confirm.Beat:
			wroteAt = k.now
		case c.Confirm != nil && n == k.old:
			if reads++; k.now.Sub(wroteAt) > time.Duration(k.store.model.Head.Lead.ConfirmWindowNs) {
				t.Fatalf("a check without a write, %v after the last write", k.now.Sub(wroteAt))
			}
		}
		return false, false
	}
	if k.run(3 * time.Second); reads == 0 {
		t.Error("every check was a write")
	}
}

func TestABrokenLinkDoesNotDeposeARegistrarThatWrites(t *testing.T) {
	k := newTakeover(t, 0)
	term := k.old.replica.Status().RaftTerm
	for range 100 {
		for _, n := range k.others(k.old) {
			n.inbox = append(n.inbox, log.Input{Unreachable: k.old.id})
		}
		k.run(53 * time.Millisecond)
	}
	if s := k.old.replica.Status(); !s.IsRegistrar || s.RaftTerm != term {
		t.Errorf("the registrar was deposed: %+v", s)
	}
}

func TestEveryNodeSaysThatTheStoreRejectsWrites(t *testing.T) {
	k := newTakeover(t, 0)
	k.store.lose = func(_ *benchNode, c *store.Call) (bool, bool) { return c.Fetch == nil, false }
	all := func(holds func(Status) bool) func() bool {
		return func() bool {
			return holds(k.nodes[1].replica.Status()) && holds(k.nodes[2].replica.Status()) && holds(k.nodes[3].replica.Status())
		}
	}
	named := all(func(s Status) bool {
		return s.NotReadyCode == log.StoreRefusesWrites && strings.HasPrefix(s.NotReadyReason, "the store does not accept writes: no answer")
	})
	k.until(4*time.Second, "reason that names the store", named)
	for range 50 {
		if k.run(97 * time.Millisecond); !named() {
			t.Fatal("a node has stopped naming the store")
		}
	}
	k.store.lose = nil
	k.until(3*time.Second, "recovery", all(func(s Status) bool { return s.Ready }))
}
