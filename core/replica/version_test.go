package replica

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A replica that supports only outdatedProtocol stands in for release 0.8.
const outdatedProtocol, thisProtocol, nextProtocol = registry.OldestServed - 1, registry.ProtocolVersion, registry.ProtocolVersion + 1

func onEachLog(t *testing.T, test func(t *testing.T, store bool)) {
	t.Run("raft", func(t *testing.T) { test(t, false) })
	t.Run("store", func(t *testing.T) { test(t, true) })
}

// openMany asks all nodes at once for six sessions of a member that may have two, and counts those opened.
func (b *bench) openMany(member string) (opened int) {
	var replies []func() *core.Result
	for i := range 6 {
		n := b.nodes[core.NodeID(i%len(b.nodes)+1)]
		tag := n.ask(&logpb.Command{
			RequestId: fmt.Sprint(member, i), Quota: &logpb.Quota{MemberId: member, Sessions: 2},
			Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, TtlNs: int64(time.Hour)}},
		})
		replies = append(replies, func() *core.Result { return n.done[tag] })
	}
	b.run(3 * time.Second)
	for i, reply := range replies {
		switch r := reply(); {
		case r != nil && r.Code == "":
			opened++
		case r.GetCode() != string(core.CodeLimit):
			b.t.Fatalf("request %d was answered with %v", i, r)
		}
	}
	return opened
}

func (b *bench) wantRules(version uint32) {
	b.t.Helper()
	for _, n := range b.nodes {
		if got := n.replica.Registry().RulesVersion(); !n.down && got != version {
			b.t.Fatalf("node %d applies the rules of version %d, want %d", n.id, got, version)
		}
	}
}

func (b *bench) restartWith(id core.NodeID, version uint32) {
	b.nodes[id].cfg.MaxVersion = version
	b.start(id)
	b.run(3 * time.Second)
}

func TestANewClusterEnforcesQuotasFromItsFirstRequest(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store = store })
		if n := b.openMany("a"); n != 2 {
			t.Errorf("%d sessions were opened, want 2", n)
		}
		b.wantRules(registry.ProtocolVersion)
	})
}

// A node that has not been upgraded halts, and so fails the test, if the activation reaches it.
func TestARollingUpgradeActivatesTheRulesAfterTheLastNode(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store, c.MaxVersion = store, thisProtocol })
		b.run(2 * time.Second)
		b.restartWith(1, nextProtocol)
		b.restartWith(2, nextProtocol)
		b.restartWith(1, thisProtocol) // rolled back
		b.restartWith(3, nextProtocol)
		b.wantRules(thisProtocol)
		b.restartWith(1, nextProtocol)
		b.wantRules(nextProtocol)
		b.same()
	})
}

// It would halt the nodes, whether it comes before or after the first entry.
func TestACommandOfALaterProtocolStaysOutOfTheLog(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store, c.MaxVersion = store, outdatedProtocol })
		for _, want := range []core.Code{core.CodeUnavailable, core.CodeUnsupported} {
			tags := map[core.NodeID]uint64{}
			for id, n := range b.nodes {
				tags[id] = n.ask(&logpb.Command{
					RequestId: fmt.Sprint(want, id), Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 1, Failed: []uint64{1}}},
				})
			}
			b.run(core.DefaultMaxElectionWindow + time.Second)
			for id, tag := range tags {
				if r := b.nodes[id].done[tag]; r.GetCode() != string(want) {
					t.Errorf("node %d answers %v, want %s", id, r, want)
				}
			}
		}
	})
}

// A node announces the old version, is upgraded, and sees its earlier announcement of the new version. The old one is
// committed only then.
func TestALateAnnouncementOfAnOldVersionIsCorrected(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store, c.MaxVersion = store, thisProtocol })
		b.run(2 * time.Second)
		b.restartWith(1, nextProtocol)
		b.restartWith(2, nextProtocol)
		registrar := b.registrar().replica
		registrar.requests.enqueue(registrar.stamped(registrar.env.Own(&logpb.Command{
			Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{Replica: 1, MaxVersion: thisProtocol}},
		})))
		b.run(3 * time.Second)
		if v := registrar.Registry().AnnouncedVersion(1); v != nextProtocol {
			t.Errorf("the registry has version %d for node 1, want %d", v, nextProtocol)
		}
	})
}

// The registry in a store lists only its first nodes as voters. The activation must wait for a node that
// came later, and must not wait for one that is gone.
func TestTheActivationInAStoreFollowsTheConfiguredNodes(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) {
		c.Store, c.MaxVersion, c.Addresses = true, thisProtocol, log.NodeAddresses{Peer: fmt.Sprint("10.0.0.1:", c.ID)}
	})
	b.run(2 * time.Second)
	later := b.nodes[3]
	delete(b.nodes, 3)
	later.id, later.cfg.ID, later.log, b.nodes[4] = 4, 4, &benchLog{}, later
	for _, n := range b.nodes {
		n.cfg.Voters = []core.NodeID{1, 2, 4}
	}
	b.restartWith(4, thisProtocol)
	b.restartWith(1, nextProtocol)
	b.restartWith(2, nextProtocol)
	b.wantRules(thisProtocol)
	b.restartWith(4, nextProtocol)
	b.wantRules(nextProtocol)
}

// A restore discards the announcements, since they belong to the nodes of the old cluster.
func TestARestoredRegistryIsRaisedAndActivated(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store, c.MaxVersion = store, outdatedProtocol })
		b.run(2 * time.Second)
		voters := core.SortedKeys(b.nodes)
		restore := registry.Relocation{JumpTo: registry.JumpAhead, Voters: voters}
		if store {
			b.relocate(restore)
		} else {
			g := coretest.Must(registry.Restore(b.registrar().replica.Registry().Snapshot(), 0))
			g.Relocate(restore)
			data := coretest.Must(registry.EncodeSnapshot(g.Snapshot()))
			for _, n := range b.nodes {
				n.log.boot = log.Boot{Snapshot: raft.FirstSnapshot(voters, g.Revision(), data), HardState: &raftpb.HardState{Term: proto.Uint64(1), Commit: proto.Uint64(g.Revision())}}
			}
		}
		for _, id := range voters {
			b.nodes[id].cfg.MaxVersion = nextProtocol
			b.start(id)
		}
		b.run(6 * time.Second)
		b.wantRules(nextProtocol)
		if !b.registrar().replica.Registry().JumpedOver(1) {
			t.Error("the nodes do not run the restored registry")
		}
	})
}
