package node

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/auth/nodecert"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// lines are of a log that is read while it is written.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A certificate is complained of every day of its last week, and when it has expired, until it is replaced.
func TestACertificateThatEnds(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		ca, err := transport.NewAuthorityUntil("demo", time.Now().Add(59*24*time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		cert, key := filepath.Join(dir, "node-1.pem"), filepath.Join(dir, "node-1-key.pem")
		issue := func() {
			pair, err := ca.IssueNode("node-1") // for 30 days
			if err == nil {
				err = pair.Save(cert, key)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		issue()
		if err := ca.Save(filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca-key.pem")); err != nil {
			t.Fatal(err)
		}
		var log lines
		n := &Node{config: &config.Config{TLS: config.TLS{Cert: cert}}, callers: nodecert.NewCallers(), logger: slog.New(slog.NewTextHandler(&log, nil))}
		if n.certificates, err = transport.LoadCertificates(transport.Files{CA: filepath.Join(dir, "ca.pem"), Cert: cert, Key: key}, nil); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = n.watchCertificates(ctx) }()
		said := func(after time.Duration, soon, expired int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			text := log.String()
			if got := strings.Count(text, "of this node expires soon"); got != soon {
				t.Errorf("%d times told that it expires soon, want %d", got, soon)
			}
			if got := strings.Count(text, "has expired"); got != expired {
				t.Errorf("%d times told that it has expired, want %d", got, expired)
			}
		}
		const day = 24 * time.Hour
		said(22*day, 0, 0)
		said(2*day, 2, 0)
		if strings.Contains(log.String(), "of the CA") {
			t.Error("warned of a CA that has 35 days left")
		}
		said(6*day, 7, 1)
		issue()
		said(2*day+time.Hour, 7, 1)
		// The CA expires before the new certificate, so it has been due since that was loaded.
		if got := strings.Count(log.String(), "the certificate of the CA expires soon"); got != 3 {
			t.Errorf("%d warnings about the CA, want one for each of 3 days", got)
		}
		cancel()
		synctest.Wait()
	})
}
