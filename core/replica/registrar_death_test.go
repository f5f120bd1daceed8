package replica

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
)

// die ends a node's process. The kernel closes its connections, which the others notice at
// once, while messages that it sent before may still be under way.
func (b *bench) die(n *benchNode) {
	n.down = true
	for _, o := range b.others(n) {
		if !o.down {
			o.inbox = append([]log.Input{{Unreachable: n.id}}, o.inbox...)
		}
	}
}

// When the registrar's process dies, another replica leads the log before a member with a
// short TTL loses its lease, at whatever moment it dies.
func TestARegistrarThatDiesIsReplacedAtOnce(t *testing.T) {
	for at := range 100 { // every millisecond of a heartbeat interval
		b := newBench(t, 3, nil)
		b.run(2 * time.Second)
		b.do(coretest.Declare("d", "s"))
		old := b.registrar()
		m := willing(t, b.join("m", b.others(old)[at%2].id, core.MinTTL))
		b.until(3*time.Second, "leader", func() bool { return b.leads(m, "s") })
		b.run(time.Second + time.Duration(at)*time.Millisecond)
		b.die(old)
		died := b.now
		b.until(core.DefaultElectionTimeout/10, "new registrar", func() bool {
			return b.others(old)[0].replica.Status().TermOpen || b.others(old)[1].replica.Status().TermOpen
		})
		for b.now < died.Add(2*core.DefaultElectionTimeout) {
			b.run(time.Millisecond)
			if !b.leads(m, "s") {
				t.Fatalf("at moment %d the member lost what it led %v after the registrar's death", at, b.now.Sub(died))
			}
		}
	}
}

// When the registrar's host vanishes, a member with a TTL of 500 ms keeps what it leads, however its keepalives
// lie between the heartbeats.
func TestARegistrarThatVanishesDeposesNoBystander(t *testing.T) {
	for at := range 100 {
		b := newBench(t, 3, nil)
		b.run(2*time.Second + time.Duration(at)*time.Millisecond)
		b.do(coretest.Declare("d", "s"))
		old := b.registrar()
		m := willing(t, b.join("m", b.others(old)[at%2].id, 500*time.Millisecond))
		b.until(3*time.Second, "leader", func() bool { return b.leads(m, "s") })
		b.run(time.Second + time.Duration(at*37%100)*time.Millisecond)
		old.down = true
		for died := b.now; b.now < died.Add(2*core.DefaultElectionTimeout); b.run(time.Millisecond) {
			if !b.leads(m, "s") {
				t.Errorf("at moment %d the member lost what it led after %v", at, b.now.Sub(died))
				break
			}
		}
	}
}

// A follower's connection to the registrar breaks every so often, and nothing is wrong with
// the registrar. It stays registrar, nobody loses a lease, and the follower does not campaign
// all the time.
func TestAFlappingLinkLeavesTheRegistrar(t *testing.T) {
	for _, every := range []time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 499 * time.Millisecond, 701 * time.Millisecond} {
		for _, oneWay := range []bool{false, true} { // the follower is not heard, either
			t.Run(fmt.Sprint(every, oneWay), func(t *testing.T) {
				b := newBench(t, 3, nil)
				b.run(2 * time.Second)
				b.do(coretest.Declare("d", "s"))
				reg := b.registrar()
				flaps := b.others(reg)[0]
				m := willing(t, b.join("m", b.others(reg)[1].id, core.MinTTL))
				b.until(3*time.Second, "leader", func() bool { return b.leads(m, "s") })
				b.hook = func(m log.Message) bool { return oneWay && m.From == flaps.id && m.To == reg.id }
				before, term := flaps.replica.Status().Campaigns, reg.replica.Status().RaftTerm
				const length = 20 * time.Second
				for end := b.now.Add(length); b.now < end; b.run(every) {
					flaps.inbox = append(flaps.inbox, log.Input{Unreachable: reg.id})
					if !b.leads(m, "s") {
						t.Fatal("the member lost its lease")
					}
				}
				if s := reg.replica.Status(); !s.IsRegistrar || s.RaftTerm != term {
					t.Errorf("the registrar was deposed: %+v", s)
				}
				if n := flaps.replica.Status().Campaigns - before; n > uint64(length/core.DefaultElectionTimeout) {
					t.Errorf("the follower campaigned %d times", n)
				}
			})
		}
	}
}

// The registrar's uplink fills up: what it sends is later and later, and still arrives. Another
// replica becomes registrar before a member loses its lease.
func TestARegistrarWhoseUplinkIsSaturatedYields(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d", "s"))
	old := b.registrar()
	m := willing(t, b.join("m", b.others(old)[0].id, core.DefaultTTL))
	b.until(3*time.Second, "leader", func() bool { return b.leads(m, "s") })
	b.run(time.Second)

	type late struct {
		at core.Time
		m  log.Message
	}
	var queue []late
	began := b.now
	b.hook = func(m log.Message) bool {
		if m.From == old.id {
			queue = append(queue, late{b.now.Add(min(b.now.Sub(began)*3/4, 900*time.Millisecond)), m})
		}
		return m.From == old.id
	}
	for b.now < began.Add(10*time.Second) {
		b.run(time.Millisecond)
		for len(queue) > 0 && queue[0].at <= b.now {
			if to := b.nodes[queue[0].m.To]; to != nil {
				to.inbox = append(to.inbox, log.Input{Message: &queue[0].m})
			}
			queue = queue[1:]
		}
		if !b.leads(m, "s") {
			t.Fatalf("the member lost what it led after %v", b.now.Sub(began))
		}
	}
	if old.replica.Status().IsRegistrar {
		t.Error("the registrar stays")
	}
}

// A member that vanishes together with the registrar is replaced a TTL later, not a TTL after the
// next registrar began, however the machine dies.
func TestWhoDiesWithTheRegistrarIsReplacedATTLLater(t *testing.T) {
	for _, noticed := range []bool{true, false} {
		b := newBench(t, 3, nil)
		b.run(2 * time.Second)
		b.do(coretest.Declare("d", "s"))
		old := b.registrar()
		dies := willing(t, b.join("dies", old.id, core.DefaultTTL))
		b.until(3*time.Second, "leader", func() bool { return b.leads(dies, "s") })
		heir := willing(t, b.join("heir", b.others(old)[0].id, core.DefaultTTL))
		b.run(time.Second)
		if noticed {
			b.die(old)
		} else {
			old.down = true
		}
		dies.cut = true
		died := b.now
		b.until(2*core.DefaultTTL, "successor", func() bool { return b.leads(heir, "s") })
		if took := b.now.Sub(died); took > core.DefaultTTL+150*time.Millisecond {
			t.Errorf("replaced after %v; its end was noticed at once: %v", took, noticed)
		}
	}
}

// The next registrar may have been cut off from the old one while that acknowledged keepalives with
// another voter's help. It counts from when that voter helped last.
func TestANewRegistrarCountsFromWhatItsVotersConfirmed(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d", "s"))
	old := b.registrar()
	next, voter := b.others(old)[0], b.others(old)[1]
	m := willing(t, b.join("m", old.id, core.DefaultTTL))
	b.until(3*time.Second, "leader", func() bool { return b.leads(m, "s") })
	heir := willing(t, b.join("heir", next.id, core.DefaultTTL))
	b.run(time.Second)
	deaf := true
	b.hook = func(x log.Message) bool {
		asks := x.Raft != nil && (x.Raft.GetType() == raftpb.MsgPreVote || x.Raft.GetType() == raftpb.MsgVote)
		return deaf && x.From == old.id && x.To == next.id || asks && x.From == voter.id
	}
	b.run(core.DefaultTTL / 2)
	deaf = false
	b.die(old)
	m.cut = true
	b.until(2*core.DefaultTTL, "successor", func() bool { return b.leads(heir, "s") })
	if !next.replica.Status().IsRegistrar {
		t.Fatal("the other voter became registrar")
	}
	if b.leads(m, "s") {
		t.Errorf("two lead: the first believes for another %v", leaseOf(m, b.now).Sub(b.now))
	}
}
