package peers

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/nodepb"
	"github.com/omnirelay/leadership/wire/nodewire"
)

func TestThreeNodesExchange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(3)
		for _, from := range nodes {
			for _, to := range nodes {
				if from != to {
					from.sendUntilReceived(to, uint64(10*from.id)+uint64(to.id))
				}
			}
		}
	})
}

func TestMessagesOfAStreamKeepTheirOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[0].sendUntilReceived(nodes[1], 1_000_000)
		const count = 2_000
		batch := make([]corelog.Message, 0, count)
		for i := range uint64(count) {
			batch = append(batch, nodes[0].ack(2, i+1))
		}
		nodes[0].peers.Send(batch)
		for want := uint64(1); want <= count; {
			m := receive(t, nodes[1].inbox)
			if m.Ack.Number == 1_000_000 {
				continue // left over from the first step, which repeats
			}
			if m.Ack.Number != want {
				t.Fatalf("have message %d, want %d", m.Ack.Number, want)
			}
			want++
		}
	})
}

func TestReconnectsWhenThePeerIsBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[0].sendUntilReceived(nodes[1], 1)
		nodes[1].stop()
		for id := range nodes[0].unreachable {
			if id == 2 {
				break
			}
		}
		nodes[1].serve(w.listen(nodes[1].addr))
		took := nodes[0].sendUntilReceived(nodes[1], 2)
		t.Logf("reconnected after %v", took)
		if took > core.DefaultMaxElectionWindow {
			t.Errorf("took %v; a failover waits for this", took)
		}
	})
}

func TestASilentPeerIsReportedUnreachable(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[1].stop()
		nodes[0].peers.Send([]corelog.Message{nodes[0].ack(2, 1)})
		if id := receive(t, nodes[0].unreachable); id != 2 {
			t.Fatalf("node %d was reported", id)
		}
	})
}

// A follower campaigns when it is told of the registrar's end, and would take a later message for a sign of life.
func TestAPeersEndIsReportedAfterItsLastMessage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		stays := w.openNode(a, "stays")
		conn := w.dial(stays.addr, load(t, nodeFiles(t, a, "dies")).Client("stays", protocol))
		dies := registry.NodeIDOf("dies") // it announces no address, so no attempt to reach it fails
		last, err := nodewire.EncodeMessage(&corelog.Message{From: dies, To: stays.id, Conn: 7, Ack: &core.Ack{Session: 1, Number: 1}})
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range []proto.Message{hello(testCluster, uint64(dies), uint64(stays.id)), last} {
			if _, err := protodelim.MarshalTo(conn, m); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(readAnswer(bufio.NewReader(conn)), conn.Close()); err != nil {
			t.Fatal(err)
		}
		if id := receive(t, stays.unreachable); id != dies || len(stays.inbox) != 1 {
			t.Errorf("node %d was reported after %d messages", id, len(stays.inbox))
		}
	})
}

func TestSnapshotsOfAllSizesArrive(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		for _, size := range []int{0, 1, batchBytes, 3*batchBytes + 17, core.MaxSnapshotBytes} {
			want := snapMessage(1, 2, bytes.Repeat([]byte{0xa5}, size))
			nodes[0].peers.Send([]corelog.Message{want})
			got := receive(t, nodes[1].inbox)
			if !proto.Equal(got.Raft, want.Raft) {
				t.Fatalf("a snapshot of %d bytes arrived changed", size)
			}
		}
	})
}

func TestLargeEntriesArrive(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[0].sendUntilReceived(nodes[1], 1)
		want := appMessage(1, 2, 4, bytes.Repeat([]byte{7}, 3<<20))
		nodes[0].peers.Send([]corelog.Message{want, nodes[0].ack(2, 99)})
		for {
			m := receive(t, nodes[1].inbox)
			if m.Raft != nil {
				if !proto.Equal(m.Raft, want.Raft) {
					t.Fatal("it arrived changed")
				}
				break
			}
		}
		if m := receive(t, nodes[1].inbox); m.Ack == nil || m.Ack.Number != 99 {
			t.Fatalf("after it: have %+v", m)
		}
	})
}

func TestASnapshotThatIsStuckHoldsNoMessageUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		n, admitted := w.nodeBeside()
		messages := receive(t, admitted)
		// This is more than the socket buffers hold. Copying the largest snapshot can stall a race build for so
		// long that a queued message expires.
		n.peers.Send([]corelog.Message{snapMessage(1, 2, make([]byte, 12<<20))})
		receive(t, admitted) // and never read
		for number := range uint64(20) {
			n.peers.Send([]corelog.Message{n.ack(2, number+1)})
			m := &nodepb.Message{}
			if err := protodelim.UnmarshalFrom(messages, m); m.GetAck().GetNumber() != number+1 {
				t.Fatalf("have %v, %v", m, err)
			}
		}
	})
}

func TestOversizeMessagesAreNotSent(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[0].peers.Send([]corelog.Message{
			appMessage(1, 2, 4, make([]byte, wire.MaxRaftMessageBytes)),
			{From: 1, To: 2},
			{From: 1, To: 9, Ack: &core.Ack{Session: 1, Number: 1}},
			{From: 3, To: 2, Ack: &core.Ack{Session: 1, Number: 1}},
		})
		nodes[0].sendUntilReceived(nodes[1], 1)
		select {
		case m := <-nodes[1].inbox:
			if m.Ack.Number != 1 {
				t.Fatalf("arrived: %+v", m)
			}
		default:
		}
	})
}

// nodeBeside starts node 1 beside a node 2 that admits connections and leaves them to the test.
func (w *network) nodeBeside() (*testNode, chan *bufio.Reader) {
	t := w.t
	t.Helper()
	a := authority(t, testCluster)
	l := tls.NewListener(w.listen("127.0.0.1:0"), load(t, nodeFiles(t, a, nameOf(2))).Server(transport.Required, protocol))
	t.Cleanup(func() { _ = l.Close() })
	admitted := make(chan *bufio.Reader, 100)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			defer func() { _ = conn.(*tls.Conn).NetConn().Close() }()
			_ = conn.SetDeadline(time.Now().Add(patience))
			if in := bufio.NewReader(conn); protodelim.UnmarshalFrom(in, &nodepb.Hello{}) == nil {
				_, _ = protodelim.MarshalTo(conn, &nodepb.Answer{})
				admitted <- in
			}
		}
	}()
	return w.newTestNode(1, nodeFiles(t, a, nameOf(1)), map[core.NodeID]string{2: l.Addr().String()}, map[core.NodeID]string{2: nameOf(2)}), admitted
}

// A proxy or a stopped process keeps a connection up on which nothing is answered.
func TestAConnectionWithoutAnswersIsReplacedAndAnIdleOneIsNot(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		idle := w.cluster(2)
		idle[0].sendUntilReceived(idle[1], 1)
		reports := len(idle[0].unreachable)
		_, admitted := w.nodeBeside()
		receive(t, admitted)
		select {
		case <-admitted:
		case <-time.After(2*answerEvery + patience):
			t.Error("no other connection was made")
		}
		if len(idle[0].unreachable) != reports {
			t.Error("the idle connection ended")
		}
	})
}

func TestAStuckReaderNeverBlocksSend(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		n, admitted := w.nodeBeside()
		receive(t, admitted)

		big := make([]byte, 512<<10)
		var worst time.Duration
		for i := range uint64(400) { // 200 MiB: far beyond what may wait
			began := time.Now()
			n.peers.Send([]corelog.Message{appMessage(1, 2, i, big)})
			worst = max(worst, time.Since(began))
			if q := n.peers.outbound[2].messages; q.size() > maxQueuedBytes {
				t.Fatalf("%d bytes wait, at most %d are allowed", q.size(), maxQueuedBytes)
			}
		}
		t.Logf("worst Send %v", worst)
		if worst > core.DefaultMaxElectionWindow { // a Send that waits for the reader never ends
			t.Errorf("Send took %v", worst)
		}
		if id := receive(t, n.unreachable); id != 2 {
			t.Errorf("node %d was reported", id)
		}
	})
}

func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

func TestRefusals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(3)
		good := load(t, nodes[1].files).Client("")
		for want, h := range map[string]*nodepb.Hello{
			`expects cluster "other", but this is "` + testCluster:    hello("other", 2, 1),
			"hello.to: the caller expects node 3, but this is node 1": hello(testCluster, 2, 3),
			"node/node-2 may not identify itself as node 3":           hello(testCluster, 3, 1),
			"node 8 is not a peer":                                    hello(testCluster, 8, 1),
			"node 1 is not a peer":                                    hello(testCluster, 1, 1),
			"hello.cluster_id":                                        {},
		} {
			checkRefusal(t, w.stranger(nodes[0].addr, good, h), want)
		}
		checkRefusal(t, w.stranger(nodes[0].addr, good, hello(strings.Repeat("x", maxGreeting), 2, 1)))
		nodes[0].logs("exceeded unmarshaler")
		ack := &nodepb.Message_Ack{Ack: &nodepb.Ack{Session: 1, Number: 1}}
		for want, m := range map[string]proto.Message{
			"from: is 0":                            hello(testCluster, 2, 1),
			"from: node 2 sent a message as node 3": &nodepb.Message{From: 3, To: 1, Kind: ack},
			"to: the message is for node 3":         &nodepb.Message{From: 2, To: 3, Kind: ack},
			"kind: is unset":                        &nodepb.Message{From: 2, To: 1},
		} {
			checkRefusal(t, w.stranger(nodes[0].addr, good, hello(testCluster, 2, 1), m))
			nodes[0].logs(want)
		}
		select {
		case m := <-nodes[0].inbox:
			t.Errorf("delivered: %+v", m)
		default:
		}
	})
}

func checkRefusal(t *testing.T, err error, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("have %v, want it to say %s", err, text)
		}
	}
}

// issued is the client side of whoever holds a certificate of a's.
func issued(t *testing.T, a *transport.Authority, r transport.Request) *tls.Config {
	t.Helper()
	pair, err := a.Issue(r)
	return load(t, save(t, a, pair, err)).Client("")
}

func TestOnlyNodesOfTheClusterMayExchange(t *testing.T) {
	node2 := transport.Identity{Kind: transport.KindNode, Name: nameOf(2)}
	validFor := func(from, until time.Duration) credentials {
		return func(t *testing.T, a *transport.Authority) *tls.Config {
			return issued(t, a, transport.Request{Identity: node2, From: time.Now().Add(from), Until: time.Now().Add(until)})
		}
	}
	anonymous := func(version uint16) credentials {
		return func(t *testing.T, a *transport.Authority) *tls.Config {
			return &tls.Config{MaxVersion: version, RootCAs: load(t, nodeFiles(t, a, nameOf(2))).Client("").RootCAs}
		}
	}
	for _, c := range []struct {
		name  string
		creds credentials
		log   string
	}{
		{"a client's certificate", func(t *testing.T, a *transport.Authority) *tls.Config {
			return issued(t, a, transport.Request{Identity: transport.Identity{Kind: transport.KindClient, Role: transport.RoleAdmin}})
		}, "only nodes may do this"},
		{"another authority", func(t *testing.T, a *transport.Authority) *tls.Config {
			pair, err := authority(t, testCluster).IssueNode(nameOf(2)) // it has the same name
			return load(t, save(t, a, pair, err)).Client("")
		}, "signed by unknown authority"},
		{"expired", validFor(-2*time.Hour, -time.Hour), "is after"},
		{"not yet valid", validFor(time.Hour, 2*time.Hour), "is before"},
		{"no certificate", anonymous(tls.VersionTLS13), "didn't provide a certificate"},
		{"TLS 1.2", anonymous(tls.VersionTLS12), "unsupported versions"},
		{"no TLS", func(*testing.T, *transport.Authority) *tls.Config { return nil }, "does not look like a TLS handshake"},
	} {
		virtual.Run(t, c.name, func(t *testing.T) {
			w := inMemory(t)
			a := authority(t, testCluster)
			l := w.listen("127.0.0.1:0")
			addrs := map[core.NodeID]string{1: l.Addr().String(), 2: "127.0.0.1:1"}
			n := w.newTestNode(1, nodeFiles(t, a, nameOf(1)), addrs, map[core.NodeID]string{2: nameOf(2)})
			n.serve(l)
			checkRefusal(t, w.stranger(n.addr, c.creds(t, a), hello(testCluster, 2, 1)))
			n.logs(c.log)
		})
	}
}

// credentials returns a caller's TLS settings for a cluster with the given authority.
type credentials func(*testing.T, *transport.Authority) *tls.Config

// TestCertificatesOfAnotherCluster: two clusters that share an authority's key keep
// apart.
func TestCertificatesOfAnotherCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		l := w.listen("127.0.0.1:0")
		addrs := map[core.NodeID]string{1: l.Addr().String(), 2: "127.0.0.1:1"}
		n := w.newTestNode(1, nodeFiles(t, a, nameOf(1)), addrs, map[core.NodeID]string{2: nameOf(2)})
		n.serve(l)

		sister := renamed(t, a, "sister.cluster")
		files := nodeFiles(t, sister, nameOf(2))
		pool := load(t, files).Client("").RootCAs
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		if err != nil {
			t.Fatal(err)
		}
		careless := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, Certificates: []tls.Certificate{pair}}
		checkRefusal(t, w.stranger(n.addr, careless, hello(testCluster, 2, 1)), "sister.cluster", testCluster)
		checkRefusal(t, w.stranger(n.addr, load(t, files).Client("")), "sister.cluster", testCluster)
	})
}

// renamed is an authority with the same key that signs for another cluster.
func renamed(t *testing.T, a *transport.Authority, cluster string) *transport.Authority {
	t.Helper()
	own, err := tls.X509KeyPair(a.CertPEM(), a.KeyPEM())
	if err != nil {
		t.Fatal(err)
	}
	template := *a.Certificate()
	template.URIs = []*url.URL{{Scheme: "spiffe", Host: cluster}}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, template.PublicKey, own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	pair := transport.Pair{Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), Key: a.KeyPEM()}
	files := save(t, a, pair, nil)
	sister, err := transport.LoadAuthority(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	return sister
}

// TestANodeAtAnothersAddress: addresses mixed up in a configuration.
func TestANodeAtAnothersAddress(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		err := w.stranger(nodes[0].addr, load(t, nodes[1].files).Client("localhost"))
		checkRefusal(t, err, "node/node-1 is here, node/localhost was meant")
	})
}

func TestConnectionsOfOnePeerAreBounded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[1].peers.Close()
		var all []net.Conn
		for range maxInbound + 1 {
			conn := w.dial(nodes[0].addr, load(t, nodes[1].files).Client(""))
			_, err := protodelim.MarshalTo(conn, hello(testCluster, 2, 1))
			if err = errors.Join(err, readAnswer(bufio.NewReader(conn))); err != nil {
				t.Fatal(err)
			}
			all = append(all, conn)
		}
		_ = end(t, all[0])
	})
}

func TestCloseEndsConnectionsAndServe(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		nodes := w.cluster(2)
		nodes[0].sendUntilReceived(nodes[1], 1)
		nodes[1].sendUntilReceived(nodes[0], 1)
		nodes[1].peers.Close()
		receive(t, nodes[1].served)
		if id := receive(t, nodes[0].unreachable); id != 2 {
			t.Fatalf("node %d was reported", id)
		}
	})
}

func TestRotationWhileStreamsStand(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		l := w.listen("127.0.0.1:0")
		counted := &countingListener{Listener: l}
		addrs := map[core.NodeID]string{1: "127.0.0.1:1", 2: l.Addr().String()}
		names := map[core.NodeID]string{1: nameOf(1), 2: nameOf(2)}
		from := w.newTestNode(1, nodeFiles(t, a, nameOf(1)), addrs, names)
		to := w.newTestNode(2, nodeFiles(t, a, nameOf(2)), addrs, names)
		to.serve(counted)
		from.sendUntilReceived(to, 1)
		before := counted.accepted.Load()

		// A new authority, and nothing of the old one any more.
		b := authority(t, testCluster)
		for _, n := range []*testNode{from, to} {
			pair, err := b.IssueNode(nameOf(n.id))
			if err != nil {
				t.Fatal(err)
			}
			if err := pair.Save(n.files.Cert, n.files.Key); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(n.files.CA, b.CertPEM(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		from.sendUntilReceived(to, 2)
		if now := counted.accepted.Load(); now != before {
			t.Errorf("the rotation cost %d new connections", now-before)
		}
		to.stop()
		to.serve(w.listen(to.addr))
		from.sendUntilReceived(to, 3)
	})
}

type countingListener struct {
	net.Listener
	accepted atomic.Int32
}

func (l *countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return c, err
}

func TestOnlyANodesCertificateWillDo(t *testing.T) {
	a := authority(t, testCluster)
	pair, err := a.IssueClient(transport.RoleAdmin)
	_, err = New(Options{ClusterID: testCluster, Certificates: load(t, save(t, a, pair, err))})
	if err == nil || !strings.Contains(err.Error(), "the certificate identifies client/admin") {
		t.Errorf("with a client's: %v", err)
	}
}
