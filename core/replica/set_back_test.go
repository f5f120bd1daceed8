package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// copyDisks copies every node's disk.
func (b *bench) copyDisks() map[core.NodeID]benchLog {
	disks := map[core.NodeID]benchLog{}
	for id, n := range b.nodes {
		disk := *n.log
		disk.boot.Entries, disk.records = slices.Clone(disk.boot.Entries), slices.Clone(disk.records)
		disks[id] = disk
	}
	return disks
}

// setBack stops all nodes and replaces their disks by the copies.
func (b *bench) setBack(disks map[core.NodeID]benchLog) {
	for id, disk := range disks {
		b.nodes[id].down, b.nodes[id].log = true, &disk
	}
}

// askJump leaves on a node's disk what leaderd fence jump writes.
func (n *benchNode) askJump(above uint64) {
	if known, _, _, err := raft.Read(n.log.boot, 0); err == nil {
		above = max(above, known.HighestGiven())
	}
	n.log.boot.Jump = &logpb.Command{RequestId: fmt.Sprint("jump-", n.id), Actor: "operator", Base: ^uint64(0), Kind: &logpb.Command_JumpFence{
		JumpFence: &logpb.JumpFence{To: registry.JumpTo(above, 0) + uint64(n.id), Above: above},
	}}
}

func (b *bench) startAll() {
	for _, id := range core.SortedKeys(b.nodes) {
		b.start(id)
	}
}

// elections returns the fences in a node's audit trail, and the scope and member that each
// was given for.
func (n *benchNode) elections() map[uint64]string {
	given := map[uint64]string{}
	for _, r := range n.log.records {
		if core.EventKind(r.Kind) == core.EventElected {
			given[r.Fence] = r.Scope + " to " + r.MemberId
		}
	}
	return given
}

// handOvers makes a scope change its leader so many times.
func (b *bench) handOvers(times int) {
	for i := range times {
		b.do(&logpb.Command{RequestId: fmt.Sprintf("move-%d-%d", b.now, i), Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "s"}}})
		b.run(50 * time.Millisecond)
	}
}

// After more elections, copies of all disks are restored, and nodes are told to jump. No
// fence is given twice, members that ran all the time lead again, and a stream that had shown
// the lost entries is told to start over.
func TestDisksThatWereSetBackGiveNoFenceTwiceAfterAJump(t *testing.T) {
	for name, told := range map[string][]core.NodeID{"every node": {1, 2, 3}, "some nodes": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 3, func(c *log.Config) { c.SnapshotEntries = 16 })
			b.run(2 * time.Second)
			m, other := willing(t, b.join("m", 1, time.Second)), willing(t, b.join("o", 2, time.Second))
			b.do(coretest.Declare("d", "s"))
			b.run(time.Second)
			disks := b.copyDisks()
			b.handOvers(30)
			former := b.registrar()
			given, last := former.elections(), former.replica.Registry().HighestGiven()
			reader := registry.NewSubscription(registry.Filter{}, &core.Cursor{Revision: former.replica.Registry().Revision()})
			b.setBack(disks)
			b.run(100 * time.Millisecond)
			for _, id := range told {
				b.nodes[id].askJump(last)
			}
			b.startAll()
			b.run(3 * time.Second)
			b.until(5*time.Second, "leader", func() bool { return b.leads(m, "s") || b.leads(other, "s") })
			b.handOvers(20)
			b.run(time.Second)
			b.same()
			for _, n := range b.nodes {
				n.audited()
				for fence, who := range n.elections() {
					if had := given[fence]; had != "" && had != who {
						t.Errorf("node %d: fence %d was given for %s, and now for %s", n.id, fence, had, who)
					}
				}
			}
			g := b.registrar().replica.Registry()
			if _, formations := g.Forming(); formations != 3 { // the first, that of the bootstrap's jump, and the operator's
				t.Errorf("%d formations: the jump was made more than once, or never", formations)
			}
			if items := reader.Poll(g, 1); len(items) == 0 || items[0].Reason != core.ReasonResync {
				t.Errorf("the stream goes on with %v", items)
			}
		})
	}
}

// Everything was lost: a new cluster starts above the fences given before.
func TestAClusterFoundedAnewBeginsAboveAJump(t *testing.T) {
	b := newBench(t, 3, nil)
	for _, n := range b.nodes {
		n.log = &benchLog{}
		n.askJump(500)
	}
	b.startAll()
	b.run(2 * time.Second)
	m := willing(t, b.join("m", 1, time.Second))
	b.do(coretest.Declare("d", "s"))
	b.until(5*time.Second, "leader", func() bool { return b.leads(m, "s") })
	if token, _ := b.registrar().replica.Registry().Token("s"); token.Fence <= 500 {
		t.Errorf("fence %d", token.Fence)
	}
	// A restart does not jump again.
	b.startAll()
	b.run(3 * time.Second)
	if !b.leads(m, "s") {
		t.Error("the leader was replaced by a restart")
	}
	b.same()
}

// A registrar that was told to jump gives no fence before the jump, although all members ask
// at once.
func TestNothingIsGivenBeforeTheJump(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d", "s", "t"))
	disks := b.copyDisks()
	b.setBack(disks)
	for _, n := range b.nodes {
		n.askJump(0)
	}
	for i := range 3 {
		willing(t, b.join(fmt.Sprint("a", i), core.NodeID(i+1), time.Second)) // its requests sort before the jump
	}
	b.startAll()
	b.run(5 * time.Second)
	for fence, who := range b.registrar().elections() {
		if fence < registry.JumpAhead {
			t.Errorf("fence %d was given for %s", fence, who)
		}
	}
	if got := len(b.registrar().replica.Registry().Tokens()); got != 2 {
		t.Errorf("%d scopes are led", got)
	}
}

// Two of three disks are set back, and the third node comes later: its log proves that more
// fences were given. The registry jumps above all that this node knows, and the node halts
// and says why.
func TestANodeProvesThatTheOthersWereSetBack(t *testing.T) {
	for name, restarts := range map[string]int{"in another term": 0, "in the same term": 1} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 3, nil)
			b.run(2 * time.Second)
			willing(t, b.join("m", 1, time.Second))
			willing(t, b.join("o", 2, time.Second))
			b.do(coretest.Declare("d", "s"))
			b.run(time.Second)
			disks := b.copyDisks()
			delete(disks, 3)
			for range restarts { // the copies do not know the next term, and use it again
				b.startAll()
				b.run(3 * time.Second)
			}
			b.handOvers(30)
			witness := b.nodes[3]
			given := witness.replica.Registry().HighestGiven()
			witness.down = true
			b.setBack(disks)
			b.start(1)
			b.start(2)
			b.run(3 * time.Second)
			witness.mayHalt = true
			b.start(3)
			b.until(time.Second, "halt", func() bool { return witness.halted != nil })
			if text := witness.halted.Error(); !strings.Contains(text, "rolled back") || !strings.Contains(text, "mesh nodes replace") {
				t.Error(text)
			}
			b.until(5*time.Second, "leader above all that was given", func() bool {
				token, led := b.registrar().replica.Registry().Token("s")
				return led && token.Fence > given
			})
			b.same()
		})
	}
}

// The log was set back, and no operator knows. Members that ran all the time are served, and
// what they have seen is reported once for each.
func TestMembersTellThatTheLogWasSetBack(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	// Their leases outlast the restart. The log lacks them, so it must not renew them.
	m, other := willing(t, b.join("m", 1, 5*time.Second)), willing(t, b.join("o", 2, 5*time.Second))
	b.do(coretest.Declare("d", "s"))
	b.run(time.Second)
	disks := b.copyDisks()
	b.handOvers(30)
	b.setBack(disks)
	b.startAll()
	b.run(2 * time.Second)
	b.until(20*time.Second, "member that leads by this log, and no other that believes so", func() bool {
		token, led := b.registrar().replica.Registry().Token("s")
		mine, first := m.member.Holds("s", b.now)
		its, second := other.member.Holds("s", b.now)
		return led && first != second && (first && mine.Fence == token.Fence || second && its.Fence == token.Fence)
	})
	resource := b.join("r", 3, time.Second)
	resource.member.Saw(core.Claim{Scope: "s", Fence: 1 << 52})
	b.run(5 * time.Second)
	told := map[string]int{}
	for _, r := range b.registrar().replica.Registry().History().Records() {
		if r.Reason == registry.SplitBrainSetBack {
			told[r.MemberId]++
		}
	}
	if want := map[string]int{"m": 1, "o": 1, "r": 1}; !maps.Equal(told, want) {
		t.Errorf("reported %v, want %v", told, want)
	}
	b.same()
}

// A guard's floor is a token of another scope, or the token after the latest. The same numbers prove a rollback
// only if the member has led under them.
func TestAGuardsFloorIsNoSignOfARollback(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	m := willing(t, b.join("m", b.others(b.registrar())[0].id, time.Second))
	for _, scope := range []string{"s", "t"} {
		b.do(coretest.Declare(scope, scope))
		b.until(5*time.Second, "leader", func() bool { return b.leads(m, scope) })
	}
	g := b.registrar().replica.Registry()
	reported := func() bool {
		return slices.ContainsFunc(g.History().Records(), func(r *core.Record) bool { return r.Reason == registry.SplitBrainSetBack })
	}
	for _, floor := range []uint64{g.LastFence(), g.NextFence()} {
		m.member.Saw(core.Claim{Scope: "s", Fence: floor})
		if b.run(time.Second); reported() {
			t.Fatalf("the floor %d was reported", floor)
		}
	}
	b.hook = func(m log.Message) bool {
		if m.Keepalive != nil {
			m.Keepalive.Led = []core.Claim{{Scope: "s", Fence: g.LastFence()}}
		}
		return false
	}
	b.until(time.Second, "report", reported)
}
