package peers

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

const testCluster = "test.cluster"

// patience bounds every wait of these tests; no test passes by waiting it out.
const patience = time.Minute

func nameOf(id core.NodeID) string { return fmt.Sprintf("node-%d", id) }

func authority(t *testing.T, cluster string) *transport.Authority {
	t.Helper()
	a, err := transport.NewAuthority(cluster)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// save writes a pair and the authority that is to be trusted.
func save(t *testing.T, trusted *transport.Authority, pair transport.Pair, err error) transport.Files {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := transport.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	if err := pair.Save(f.Cert, f.Key); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(f.CA, trusted.CertPEM(), 0o644); err != nil {
		t.Fatal(err)
	}
	return f
}

func nodeFiles(t *testing.T, a *transport.Authority, name string) transport.Files {
	t.Helper()
	pair, err := a.IssueNode(name)
	return save(t, a, pair, err)
}

func load(t *testing.T, f transport.Files) *transport.Certificates {
	t.Helper()
	c, err := LoadCertificates(f, slog.New(slog.NewTextHandler(t.Output(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	return c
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
