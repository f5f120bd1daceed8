//go:build setup

package etcd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestMissingCompactionIsReported(t *testing.T) {
	eachEtcd(t, func(t *testing.T, server *storeserver.Server) {
		var log bytes.Buffer
		o := options(server.Address())
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s, client := newServer(o), rawClient(t, server)
		t.Cleanup(func() { _ = s.Close() })
		// check writes more revisions, and tests the warning with limits of 5 and 10 revisions.
		check := func(what string, writes int, warns bool) {
			t.Helper()
			for range writes {
				if _, err := client.Put(t.Context(), "key", "value"); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.checkPrefix(t.Context()); err != nil {
				t.Fatal(err)
			}
			log.Reset()
			if s.checkCompaction(t.Context(), 5, 10); strings.Contains(log.String(), "--auto-compaction-retention") != warns {
				t.Errorf("%s: want a warning: %t; the log has %q", what, warns, &log)
			}
		}
		check("a new server", 2, false)
		check("never compacted", 4, true)
		if _, err := client.Compact(t.Context(), s.revision.Load()); err != nil {
			t.Fatal(err)
		}
		check("compacted", 6, false)
		check("compacted long ago", 6, true)
	})
}
