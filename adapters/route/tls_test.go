package route_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/leadershiptest"
)

// certificate returns a self-signed certificate for one name, and a pool that trusts it.
func certificate(t *testing.T, name string) (tls.Certificate, *x509.CertPool) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, roots
}

func TestTheNameThatTLSVerifies(t *testing.T) {
	for _, c := range []struct{ presented, serverName, authority, want string }{
		{presented: "alice", want: "<nil>"},
		{presented: "billing", serverName: "billing", want: "<nil>"},
		{presented: "billing", authority: "billing", want: "<nil>"},
		{presented: "billing", want: "valid for billing, not alice"},
		{presented: "alice", serverName: "billing", want: "valid for alice, not billing"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := leadershiptest.Start(t, leadershiptest.Options{})
			pair, roots := certificate(t, c.presented)
			var gate route.Gate
			server := grpc.NewServer(append(gate.ServerOptions(), grpc.Creds(credentials.NewServerTLSFromCert(&pair)))...)
			grpc_health_v1.RegisterHealthServer(server, health.NewServer())
			listener := cluster.Listen("alice:443")
			go func() { _ = server.Serve(listener) }()
			defer server.Stop()
			alice := cluster.Member(client.Options{MemberID: "alice", Address: "alice:443"})
			go func() { _ = alice.Run(t.Context(), []client.Scope{{ID: scope}}, gate.Serve) }()
			cluster.AwaitLeader(scope, alice)

			conn, err := grpc.NewClient("leader:///"+scope, append(route.Follow(t.Context(), alice, scope).DialOptions(), cluster.DialOption("caller"),
				grpc.WithAuthority(c.authority), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots, ServerName: c.serverName})))...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{}); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
