package witness

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// countingNode answers every report with its id, and counts its handshakes.
type countingNode struct {
	controlpb.UnimplementedLeadershipWitnessServiceServer
	id         uint64
	address    string
	handshakes atomic.Int64
	hangs      atomic.Bool
}

func (n *countingNode) ReportExit(ctx context.Context, _ *controlpb.ReportExitRequest) (*controlpb.ReportExitResponse, error) {
	if n.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &controlpb.ReportExitResponse{Sessions: []uint64{n.id}}, nil
}

func startCountingNode(t *testing.T, authority *transport.Authority, id uint64) *countingNode {
	t.Helper()
	pair, err := authority.IssueNode("node")
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &countingNode{id: id, address: listener.Addr().String()}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		n.handshakes.Add(1)
		return &certificate, nil
	}})))
	controlpb.RegisterLeadershipWitnessServiceServer(server, n)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return n
}

func TestAStandbyConnectionIsUsedButNotReliedOn(t *testing.T) {
	authority, err := transport.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	cluster := Cluster{CA: filepath.Join(t.TempDir(), "ca.pem")}
	if err := os.WriteFile(cluster.CA, authority.CertPEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	first, second := startCountingNode(t, authority, 1), startCountingNode(t, authority, 2)
	standby := &Standby{Cluster: func() Cluster { return cluster }}
	defer standby.replace(nil)
	expectAnswerFrom := func(when string, want *countingNode) {
		t.Helper()
		if sessions, err := standby.Report(t.Context(), NewKey()); err != nil || len(sessions) != 1 || sessions[0] != want.id {
			t.Fatalf("%s: got %v, %v; want the answer of node %d", when, sessions, err, want.id)
		}
	}

	cluster.Endpoints = []string{first.address}
	standby.refresh(t.Context())
	standby.refresh(t.Context())
	if n := first.handshakes.Load(); n != 1 {
		t.Errorf("two checks made %d handshakes, want 1", n)
	}
	if a := standby.calls(NewKey())[0](t.Context()); a.err != nil || first.handshakes.Load() != 1 {
		t.Errorf("the first call of a report must use the open connection: %v, %d handshakes", a.err, first.handshakes.Load())
	}

	cluster.Endpoints = []string{second.address}
	expectAnswerFrom("after the node has left the cluster file", second)

	cluster.Endpoints = []string{first.address, second.address}
	first.hangs.Store(true)
	expectAnswerFrom("while the connected node hangs", second)
}
