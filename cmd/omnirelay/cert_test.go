package main

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
)

// cert runs `omnirelay cert` and wants it to succeed.
func cert(t *testing.T, args ...string) {
	t.Helper()
	var out, problems strings.Builder
	if code := run(append([]string{"cert"}, args...), &out, &problems); code != exitDone {
		t.Fatalf("cert %v: exit code %d: %s", args, code, problems.String())
	}
}

func certificates(t *testing.T, dir, base string) *transport.Certificates {
	t.Helper()
	c, err := transport.LoadCertificates(transport.Files{
		CA: filepath.Join(dir, caCertFile), Cert: filepath.Join(dir, base+".pem"), Key: filepath.Join(dir, base+"-key.pem"),
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// connect returns whom each side of a connection sees.
func connect(t *testing.T, client, server *transport.Certificates) (seenByServer transport.Identity, serverSerial string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	states := make(chan tls.ConnectionState, 1)
	go func() {
		defer close(states)
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		s := tls.Server(conn, server.Server(transport.Required))
		if s.Handshake() == nil {
			states <- s.ConnectionState()
		}
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), client.Client("node-1"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	state, ok := <-states
	if !ok {
		t.Fatal("the server refused")
	}
	id, err := transport.PeerIdentity(state)
	if err != nil {
		t.Fatal(err)
	}
	return id, conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// TestIssuedCertificatesConnect: what the commands write is what nodes and callers
// prove themselves with, and a rotation counts for the next connection.
func TestIssuedCertificatesConnect(t *testing.T) {
	dir := t.TempDir()
	cert(t, "ca", "mesh-demo", "--dir", dir)
	cert(t, "issue", "node", "node-1", "--dir", dir)
	cert(t, "issue", "member", "worker-1", "--dir", dir)
	node, member := certificates(t, dir, "node-node-1"), certificates(t, dir, "member-worker-1")
	id, before := connect(t, member, node)
	if want := (transport.Identity{Cluster: "mesh-demo", Kind: transport.KindMember, Name: "worker-1"}); id != want {
		t.Errorf("the member is seen as %+v", id)
	}
	if _, again := connect(t, member, node); again != before {
		t.Error("another certificate without a rotation")
	}
	cert(t, "key", "rotate", "node-node-1.pem", "--dir", dir)
	if _, after := connect(t, member, node); after == before {
		t.Error("the rotated certificate is not in force")
	}
}

func TestARenewalKeepsTheLifetime(t *testing.T) {
	dir := t.TempDir()
	cert(t, "ca", "mesh-demo", "--dir", dir)
	cert(t, "issue", "member", "worker-1", "--valid", "1h", "--dir", dir)
	lifetime := func() time.Duration {
		certs, err := readCertificates(filepath.Join(dir, "member-worker-1.pem"))
		if err != nil {
			t.Fatal(err)
		}
		return certs[0].NotAfter.Sub(certs[0].NotBefore)
	}
	before := lifetime()
	cert(t, "key", "rotate", "member-worker-1.pem", "--dir", dir)
	if after := lifetime(); (after - before).Abs() > time.Minute {
		t.Errorf("the lifetime went from %v to %v", before, after)
	}
}

// A node that is away is not blamed on a certificate that an intermediate authority issued.
func TestACertificateOfAnIntermediateIsTrusted(t *testing.T) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(name string, authority bool, parent *x509.Certificate) *x509.Certificate {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: authority, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, template, cmp.Or(parent, template), public, key)
		if err != nil {
			t.Fatal(err)
		}
		issued, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return issued
	}
	root := issue("root", true, nil)
	intermediate := issue("intermediate", true, root)
	leaf := issue("alice", false, intermediate)
	a := &asker{presented: "read", cluster: &client.Cluster{CA: "ca.pem", Clients: map[string]*client.ClusterClient{"read": {}}},
		tls: &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw, intermediate.Raw}, Leaf: leaf}}}}
	a.tls.RootCAs.AddCert(root)
	if why := a.distrust("connection refused"); why != "" {
		t.Error(why)
	}
}

func TestACAThatIsNotValidIssuesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cert(t, "ca", "mesh-demo", "--valid", "1h", "--dir", dir)
		cert(t, "issue", "member", "a", "--valid", "30m", "--dir", dir)
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{time.Hour - time.Second, "in less than a minute"}, {time.Hour, "the CA expired"}} {
			time.Sleep(step.after)
			for _, command := range []string{"cert key rotate member-a.pem", "cert issue member b"} {
				var out, problems strings.Builder
				if code := run(append(strings.Fields(command), "--dir", dir), &out, &problems); code == exitDone || !strings.Contains(problems.String(), step.want) {
					t.Errorf("%s: exit code %d: %s%s", command, code, &out, &problems)
				}
			}
		}
	})
}
