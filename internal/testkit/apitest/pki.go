package apitest

import (
	"crypto/tls"
	"crypto/x509"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// PKI is the certificate authority and the network of one test.
type PKI struct {
	t         *testing.T
	Authority *transport.Authority
	Network   *virtual.Network
}

// NewPKI returns the authority of the cluster demo, and a network in memory.
func NewPKI(t *testing.T) PKI {
	t.Helper()
	authority, err := transport.NewAuthority("demo")
	if err != nil {
		t.Fatal(err)
	}
	// Without latency, no writer holds a lock while it waits for time to pass. The buffer is soon full when a reader stops.
	network := virtual.NewNetwork(0)
	network.Buffer = 4
	t.Cleanup(network.Close)
	return PKI{t, authority, network}
}

// ServerTLS returns the settings of a node, whose callers may show a certificate.
func (k PKI) ServerTLS(node string, protocols ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{k.Pair(k.Authority.IssueNode(node, node, "localhost", "127.0.0.1"))},
		ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: k.Roots(), NextProtos: protocols}
}

// ServeGRPC serves until the test ends.
func (k PKI) ServeGRPC(s Service, node string) (address string) {
	k.t.Helper()
	g := grpc.NewServer(append(s.ServerOptions(), grpc.Creds(credentials.NewTLS(k.ServerTLS(node))))...)
	s.Register(g)
	l := k.Network.Listen(node + ":7412")
	var serving sync.WaitGroup
	serving.Go(func() { _ = g.Serve(l) })
	k.t.Cleanup(func() {
		g.Stop()
		serving.Wait()
	})
	return l.Addr().String()
}

// DialGRPC returns a connection that is closed when the test ends.
func (k PKI) DialGRPC(address string, certs []tls.Certificate) *grpc.ClientConn {
	k.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, k.Network.DialOption("caller"),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: k.Roots(), Certificates: certs})))
	if err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Pair parses what the authority has issued.
func (k PKI) Pair(p transport.Pair, err error) tls.Certificate {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
	cert, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		k.t.Fatal(err)
	}
	return cert
}

// Roots returns a pool with the authority's certificate.
func (k PKI) Roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(k.Authority.CertPEM())
	return pool
}

// Service is a service.Server, or an api.Server.
type Service interface {
	ServerOptions() []grpc.ServerOption
	Register(server *grpc.Server)
}
