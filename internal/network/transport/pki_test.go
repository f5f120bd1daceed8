package transport

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/system/disk"
)

const testCluster = "test.cluster"

// patience bounds every wait of these tests; no test passes by waiting it out.
const patience = 20 * time.Second

func authority(t *testing.T, cluster string) *Authority {
	t.Helper()
	a, err := NewAuthority(cluster)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// save writes a pair and the authority that is to be trusted.
func save(t *testing.T, trusted *Authority, pair Pair, err error) Files {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	if err := pair.Save(f.Cert, f.Key); err != nil {
		t.Fatal(err)
	}
	if err := disk.Replace(f.CA, 0o644, trusted.CertPEM()); err != nil {
		t.Fatal(err)
	}
	return f
}

func nodeFiles(t *testing.T, a *Authority, name string) Files {
	t.Helper()
	pair, err := a.IssueNode(name)
	return save(t, a, pair, err)
}

func load(t *testing.T, f Files) *Certificates {
	t.Helper()
	c, err := LoadCertificates(f, slog.New(slog.NewTextHandler(t.Output(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(patience):
		t.Fatal("nothing arrived")
		panic("unreachable")
	}
}
