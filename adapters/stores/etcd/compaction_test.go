//go:build setup

package etcd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// compactionChecker returns a function that writes more revisions, and then tests the check with limits of 5 and 10 revisions.
func compactionChecker(t *testing.T, server *storeserver.Server) (check func(what string, writes, bytes int, want bool), compact func()) {
	s, client := newServer(options(server.Address())), rawClient(t, server)
	t.Cleanup(func() { _ = s.Close() })
	check = func(what string, writes, bytes int, want bool) {
		t.Helper()
		for range writes {
			if _, err := client.Put(t.Context(), "key", strings.Repeat("x", bytes)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := client.Defragment(t.Context(), server.Address()); err != nil { // commits the writes, which updates the size
			t.Fatal(err)
		}
		if err := s.checkPrefix(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := s.checkCompaction(t.Context(), 5, 10); got != want || err != nil {
			t.Errorf("%s: got %t and %v, want %t", what, got, err, want)
		}
	}
	return check, func() {
		if _, err := client.Compact(t.Context(), s.revision.Load()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMissingCompactionIsReported(t *testing.T) {
	eachEtcd(t, func(t *testing.T, server *storeserver.Server) {
		check, compact := compactionChecker(t, server)
		check("a new server", 2, 1, false)
		check("never compacted", 4, 1, true)
		check("still not compacted", 10, 1, true)
		compact()
		check("compacted", 0, 1, false)
		check("a long retention, with room for it", 20, 1, false)
	})
}

func TestCompactionThatHasStoppedIsReportedAtHalfOfTheQuota(t *testing.T) {
	const quota = 8 << 20
	check, compact := compactionChecker(t, startEtcd(t, storeserver.Options{Binary: binaries["3.7"], Args: []string{fmt.Sprint("--quota-backend-bytes=", quota)}}))
	check("a new server", 2, 1, false)
	compact()
	check("few revisions", 5, quota/8, false)
	check("many revisions", 10, 1, true)
	compact()
	check("compacted again", 0, 1, false)
}
