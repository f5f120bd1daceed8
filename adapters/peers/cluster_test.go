package peers

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/nodepb"
)

// testNode is one node: a server and its peers.
type testNode struct {
	t           *testing.T
	id          core.NodeID
	files       transport.Files
	addr        string
	peers       *Peers
	listener    net.Listener
	limits      transport.Limits
	served      chan struct{}
	inbox       chan corelog.Message
	unreachable chan core.NodeID
	name        string        // in its certificate, where it is not nameOf its id
	removed     chan struct{} // it was told that it was removed
	log         log
}

// log keeps what a node logged.
type log struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (n *testNode) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(io.MultiWriter(n.t.Output(), &n.log), nil)).With("self", uint64(n.id))
}

// logs waits until the node has logged text.
func (n *testNode) logs(text string) {
	n.t.Helper()
	poll.Until(n.t, "the log line "+text, func() bool { return strings.Contains(n.log.String(), text) })
}

// cluster starts n nodes that know each other.
func (w *network) cluster(n int) []*testNode {
	t := w.t
	t.Helper()
	a := authority(t, testCluster)
	addrs, names := map[core.NodeID]string{}, map[core.NodeID]string{}
	nodes := make([]*testNode, n)
	listeners := make([]net.Listener, n)
	for i := range nodes {
		id := core.NodeID(i + 1)
		listeners[i] = w.listen("127.0.0.1:0")
		addrs[id], names[id] = listeners[i].Addr().String(), nameOf(id)
	}
	for i := range nodes {
		id := core.NodeID(i + 1)
		nodes[i] = w.newTestNode(id, nodeFiles(t, a, nameOf(id)), addrs, names)
		nodes[i].serve(listeners[i])
	}
	return nodes
}

func (w *network) newTestNode(id core.NodeID, files transport.Files, addrs, names map[core.NodeID]string) *testNode {
	t := w.t
	t.Helper()
	n := &testNode{t: t, id: id, files: files, addr: addrs[id],
		inbox: make(chan corelog.Message, 100_000), unreachable: make(chan core.NodeID, 100_000)}
	var nodes []Node
	for id, addr := range addrs {
		nodes = append(nodes, Node{id, names[id], addr})
	}
	var err error
	n.peers, err = w.newPeers(Options{
		ClusterID: testCluster, Self: id, Nodes: nodes, Certificates: load(t, files),
		Deliver:     n.deliver,
		Unreachable: func(id core.NodeID) { n.unreachable <- id },
		Logger:      n.logger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.stop()
		n.peers.Close()
	})
	return n
}

func (n *testNode) deliver(messages ...corelog.Message) {
	for _, m := range messages {
		n.inbox <- m
	}
}

func (n *testNode) serve(l net.Listener) {
	served := make(chan struct{})
	n.listener, n.served = l, served
	go func() {
		defer close(served)
		n.peers.Serve(l, n.limits)
	}()
}

// stop ends the server and all its connections.
func (n *testNode) stop() {
	if n.listener != nil {
		_ = n.listener.Close()
		<-n.served
		n.listener = nil
	}
}

func (n *testNode) ack(to core.NodeID, number uint64) corelog.Message {
	return corelog.Message{From: n.id, To: to, Conn: 7, Ack: &core.Ack{Session: 1, Number: number}}
}

// sendUntilReceived repeats a message, as the protocol does, until it arrives, and
// returns how long that took.
func (n *testNode) sendUntilReceived(to *testNode, number uint64) time.Duration {
	n.t.Helper()
	began := time.Now()
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for time.Since(began) < patience {
		n.peers.Send([]corelog.Message{n.ack(to.id, number)})
		for waiting := true; waiting; {
			select {
			case m := <-to.inbox:
				if m.From == n.id && m.Ack.Number == number {
					return time.Since(began)
				}
			case <-again.C:
				waiting = false
			}
		}
	}
	n.t.Fatalf("message %d of node %d did not reach node %d", number, n.id, to.id)
	return 0
}

func snapMessage(from, to core.NodeID, data []byte) corelog.Message {
	kind := raftpb.MsgSnap
	return corelog.Message{From: from, To: to, Raft: &raftpb.Message{
		Type: &kind, From: new(uint64(from)), To: new(uint64(to)), Term: new(uint64(2)),
		Snapshot: &raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
			Index: new(uint64(9)), Term: new(uint64(2)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}},
	}}
}

func appMessage(from, to core.NodeID, index uint64, data []byte) corelog.Message {
	kind := raftpb.MsgApp
	return corelog.Message{From: from, To: to, Raft: &raftpb.Message{
		Type: &kind, From: new(uint64(from)), To: new(uint64(to)), Term: new(uint64(2)), Index: &index,
		Entries: []*raftpb.Entry{{Index: new(index + 1), Term: new(uint64(2)), Data: data}},
	}}
}

// stranger connects to a node with the given settings, nil: without TLS. It says something, and returns how
// the node ended the connection.
func (w *network) stranger(addr string, config *tls.Config, says ...proto.Message) error {
	t := w.t
	t.Helper()
	conn := w.dial(addr, config)
	for _, m := range says {
		if _, err := protodelim.MarshalTo(conn, m); err != nil {
			return err
		}
	}
	return end(t, conn)
}

func (w *network) dial(addr string, config *tls.Config) net.Conn {
	t := w.t
	t.Helper()
	conn, err := w.dialer(&net.Dialer{})(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	if config == nil {
		return conn
	}
	config.ServerName = cmp.Or(config.ServerName, "localhost")
	return tls.Client(conn, config)
}

// end reads until the node ends the connection.
func end(t *testing.T, conn net.Conn) (err error) {
	t.Helper()
	for in := bufio.NewReader(conn); err == nil; {
		err = readAnswer(in)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection was not ended")
	}
	return err
}

func hello(clusterID string, from, to uint64) *nodepb.Hello {
	return &nodepb.Hello{ClusterId: clusterID, From: from, To: to}
}
