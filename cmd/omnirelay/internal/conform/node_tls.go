package conform

import (
	"context"
	"crypto/tls"

	grpctls "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

var errExpired = &core.Error{Code: wire.CodeUnauthenticated, Message: "the certificate has expired; reconnect with a new one"}

func (n *node) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: n.keys.roots, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (cert *tls.Certificate, _ error) {
			n.cluster.read(func() { cert = &n.keys.by[n.cluster.ca].nodes[n.index] })
			return cert, nil
		},
		VerifyConnection: func(state tls.ConnectionState) (err error) {
			n.cluster.read(func() { err = n.authenticate(state) })
			return err
		},
	}
}

// authenticate refuses a connection whose certificate has expired, also long after its handshake. It needs the lock.
func (n *node) authenticate(state tls.ConnectionState) error {
	if n.cluster.expired && state.PeerCertificates[0].Equal(n.keys.firstLeaf) {
		return errExpired
	}
	return nil
}

// withConnection attaches the connection of an HTTP request to its context, as gRPC does.
func withConnection(ctx context.Context, state *tls.ConnectionState) context.Context {
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: grpctls.TLSInfo{State: *state}})
}

func connectionOf(ctx context.Context) tls.ConnectionState {
	caller, _ := peer.FromContext(ctx)
	return caller.AuthInfo.(grpctls.TLSInfo).State
}
