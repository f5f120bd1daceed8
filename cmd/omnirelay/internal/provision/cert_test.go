package provision

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// certsIn returns the settings of a command with --dir and, unless it is empty, --valid.
func certsIn(dir, valid string) *Certs {
	return &Certs{Dir: dir, Valid: valid, ValidGiven: valid != "", Stdout: io.Discard, Stderr: io.Discard}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func certificates(t *testing.T, dir, base string) *transport.Certificates {
	t.Helper()
	c, err := transport.LoadCertificates(transport.Files{
		CA: filepath.Join(dir, CACertFile), Cert: filepath.Join(dir, base+".pem"), Key: filepath.Join(dir, base+"-key.pem"),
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
	must(t, certsIn(dir, "365d").CreateCA("mesh-demo"))
	must(t, certsIn(dir, "").Issue(transport.KindNode, "node-1"))
	must(t, certsIn(dir, "").Issue(transport.KindMember, "worker-1"))
	node, member := certificates(t, dir, "node-node-1"), certificates(t, dir, "member-worker-1")
	id, before := connect(t, member, node)
	if want := (transport.Identity{Cluster: "mesh-demo", Kind: transport.KindMember, Name: "worker-1"}); id != want {
		t.Errorf("the member is seen as %+v", id)
	}
	if _, again := connect(t, member, node); again != before {
		t.Error("another certificate without a rotation")
	}
	must(t, certsIn(dir, "").Rotate("node-node-1.pem"))
	if _, after := connect(t, member, node); after == before {
		t.Error("the rotated certificate is not in force")
	}
}

func TestARenewalKeepsTheLifetime(t *testing.T) {
	dir := t.TempDir()
	must(t, certsIn(dir, "365d").CreateCA("mesh-demo"))
	must(t, certsIn(dir, "1h").Issue(transport.KindMember, "worker-1"))
	lifetime := func() time.Duration {
		certs, err := readCertificates(filepath.Join(dir, "member-worker-1.pem"))
		if err != nil {
			t.Fatal(err)
		}
		return certs[0].NotAfter.Sub(certs[0].NotBefore)
	}
	before := lifetime()
	must(t, certsIn(dir, "").Rotate("member-worker-1.pem"))
	if after := lifetime(); (after - before).Abs() > time.Minute {
		t.Errorf("the lifetime went from %v to %v", before, after)
	}
}

func TestACAThatIsNotValidIssuesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		must(t, certsIn(dir, "1h").CreateCA("mesh-demo"))
		must(t, certsIn(dir, "30m").Issue(transport.KindMember, "a"))
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{time.Hour - time.Second, "in less than a minute"}, {time.Hour, "the CA expired"}} {
			time.Sleep(step.after)
			for command, err := range map[string]error{
				"rotate": certsIn(dir, "").Rotate("member-a.pem"),
				"issue":  certsIn(dir, "").Issue(transport.KindMember, "b"),
			} {
				if err == nil || !strings.Contains(err.Error(), step.want) {
					t.Errorf("%s: got %v, want %q", command, err, step.want)
				}
			}
		}
	})
}
