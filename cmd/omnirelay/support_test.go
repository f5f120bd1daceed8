package main

import (
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// A listener that never accepts looks like a node that is stopped by a signal.
func TestSupportBundleNamesANodeThatHangs(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	dir, address := t.TempDir(), l.Addr().String()
	node := map[string]string{"id": "node-2", "grpc": address, "http": "https://" + address}
	(&site{tb: t}).writeJSON(dir, "cluster.json", map[string]any{"nodes": []any{node}})
	var out strings.Builder
	notes := &lockedText{}
	code := run([]string{"support-bundle", filepath.Join(dir, "bundle.tar.gz"), "--cluster", dir, "--timeout", "1s"}, &out, notes)
	for _, want := range []string{
		"collecting from the nodes", "node-2 has not answered yet; waiting up to 1s",
		"warning: the archive has no data from nodes/node-2/: Get ", "1 part could not be collected",
	} {
		if code != 0 || !strings.Contains(notes.String(), want) {
			t.Errorf("exit code %d, and the notes lack %q:\n%s", code, want, notes)
		}
	}
}

// lockedText is a buffer that several goroutines may write to, as they may to standard error.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
