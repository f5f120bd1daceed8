package peers

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// openNode starts a node that knows of some others, admits whose name gives its id, and
// tells its own address.
func (w *network) openNode(a *transport.Authority, name string, knows ...*testNode) *testNode {
	t := w.t
	t.Helper()
	l := w.listen("127.0.0.1:0")
	n := &testNode{t: t, id: registry.NodeIDOf(name), files: nodeFiles(t, a, name), addr: l.Addr().String(),
		inbox: make(chan corelog.Message, 100_000), unreachable: make(chan core.NodeID, 100_000)}
	n.removed = make(chan struct{}, 1000)
	nodes := []Node{{n.id, name, n.addr}}
	for _, k := range knows {
		nodes = append(nodes, Node{k.id, k.name, k.addr})
	}
	n.name = name
	var err error
	n.peers, err = w.newPeers(Options{
		ClusterID: testCluster, Self: n.id, Open: true, Nodes: nodes, Certificates: load(t, n.files),
		Deliver: n.deliver, Unreachable: func(id core.NodeID) { n.unreachable <- id },
		Removed: func() {
			select {
			case n.removed <- struct{}{}:
			default:
			}
		},
		Logger: n.logger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.stop()
		n.peers.Close()
	})
	n.serve(l)
	return n
}

// A node answers one that it never heard of, since that one told where it is reached.
func TestANodeThatJoinsIsAnswered(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		old := w.openNode(a, "old")
		joiner := w.openNode(a, "joiner", old)
		joiner.sendUntilReceived(old, 1)
		old.sendUntilReceived(joiner, 2)
	})
}

// The registry's table brings nodes together, and follows one that moved.
func TestTheTableConnects(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		one, two := w.openNode(a, "one"), w.openNode(a, "two")
		one.peers.address = "" // or two would come back and tell the address that it has left
		table := []Node{{ID: one.id, Name: "one", Address: one.addr}, {ID: two.id, Name: "two", Address: two.addr}}
		one.peers.SetNodes(table, nil)
		one.sendUntilReceived(two, 1)

		moved := w.listen("127.0.0.1:0")
		two.stop()
		two.serve(moved)
		table[1].Address = moved.Addr().String()
		one.peers.SetNodes(table, nil)
		one.sendUntilReceived(two, 2)
		// What a table of before says again is not news.
		one.peers.SetNodes(table, nil)
		one.sendUntilReceived(two, 3)
	})
}

// A node that was removed is told so, while its stream is open and when it comes again.
func TestARemovedNodeIsTold(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		stays := w.openNode(a, "stays")
		goes := w.openNode(a, "goes", stays)
		goes.sendUntilReceived(stays, 1)
		stays.peers.SetNodes(nil, []core.NodeID{goes.id})
		receive(t, goes.removed)
		for len(goes.removed) > 0 {
			<-goes.removed
		}
		receive(t, goes.removed) // at its next attempt, too
		stays.peers.SetNodes([]Node{{ID: goes.id, Name: "goes", Address: goes.addr}}, nil)
		stays.peers.mu.RLock()
		defer stays.peers.mu.RUnlock()
		if stays.peers.outbound[goes.id] != nil {
			t.Error("a table of before brings a removed node back")
		}
	})
}

// A certificate of the cluster is not enough to speak under the id of another name.
func TestAnUnknownNodeSpeaksAsItselfOnly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		n := w.openNode(a, "node")
		stranger := w.openNode(a, "stranger")
		if err := n.peers.enter(Node{ID: stranger.id + 1, Name: "stranger"}, nil); err == nil {
			t.Error("admitted under another id")
		}
		if err := n.peers.enter(Node{ID: stranger.id, Name: "stranger"}, nil); err != nil {
			t.Error(err)
		}
	})
}

// Peers may be closed while they change.
func TestPeersChangeWhileTheyClose(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		n := w.openNode(a, "node")
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 50 {
				n.peers.SetNodes([]Node{{ID: core.NodeID(i + 1), Name: nameOf(core.NodeID(i + 1)), Address: "127.0.0.1:1"}}, []core.NodeID{core.NodeID(i)})
			}
		}()
		n.peers.Close()
		select {
		case <-done:
		case <-time.After(patience):
			t.Error("SetNodes hangs")
		}
	})
}
