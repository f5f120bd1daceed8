//go:build setup

package recovery_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func anyBackup(listedBackup) bool { return true }

// The node shuts down twice while the bucket holds its answer to a receipt. The registry forgets those runs, and the audit trail
// must identify their backups.
func TestShutdownsAfterAReceiptBeginNoSeries(t *testing.T) {
	t.Parallel()
	server := startServer(t, storeserver.S3, t.TempDir())
	bucket := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Address()})
	var holds, held atomic.Int32
	holds.Store(2)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut || !strings.HasSuffix(r.URL.Path, ".json") || holds.Add(-1) < 0 {
			bucket.ServeHTTP(w, r)
			return
		}
		bucket.ServeHTTP(httptest.NewRecorder(), r)
		held.Add(1)
		<-r.Context().Done()
	}))
	t.Cleanup(proxy.Close)
	c := harness.New(t, harness.Options{Nodes: 1, Settings: "backup: {interval: 1s, keep: 1000, " + server.Settings(proxy.Listener.Addr().String()) + "}\n"})
	n := c.Nodes[0]
	for want := range int32(2) {
		harness.Await(t, harness.StartWithin, "a receipt", func() error {
			if held.Load() <= want {
				return errors.New("none is held")
			}
			return nil
		})
		n.Terminate()
		n.AwaitExit(stopWithin)
		n.Start()
	}
	last := awaitBackups(t, n.Config, 3, anyBackup)
	if rows := listBackups(t, n.Config); slices.ContainsFunc(rows, func(b listedBackup) bool { return b.series != last.series }) {
		t.Errorf("the backups are of several series: %v", rows)
	}
}

// A machine is rolled back to a snapshot, without a fence jump. The later backups are all that is left of what happened since.
func TestARolledBackClusterSparesTheBackupsOfItsLostHistory(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: fmt.Sprintf("backup: {interval: 1s, keep: 2, directory: %q}\n", t.TempDir())})
	n, snapshot := c.Nodes[0], filepath.Join(t.TempDir(), "data")
	awaitNew := func(count int) (before []listedBackup) {
		before = listBackups(t, n.Config)
		n.Start()
		awaitBackups(t, n.Config, count, func(b listedBackup) bool { return !slices.Contains(before, b) })
		n.Kill()
		return before
	}
	awaitBackups(t, n.Config, 1, anyBackup)
	n.Kill()
	must(t, os.CopyFS(snapshot, os.DirFS(n.DataDir)))
	awaitNew(2)
	must(t, errors.Join(os.RemoveAll(n.DataDir), os.Rename(snapshot, n.DataDir)))
	lost := awaitNew(4)
	if after := listBackups(t, n.Config); len(after) > len(lost)+3 || slices.ContainsFunc(lost, func(b listedBackup) bool { return !slices.Contains(after, b) }) {
		t.Errorf("the cluster must prune only its own backups; it found %v, and left %v", lost, after)
	}
}

func TestAnEmptyMountPointGetsBackupsAndAWarning(t *testing.T) {
	t.Parallel()
	volume, empty, place := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "backups")
	must(t, os.Symlink(volume, place))
	c := harness.New(t, harness.Options{Nodes: 1, Settings: fmt.Sprintf("backup: {interval: 1s, directory: %q}\n", place)})
	n, warning := c.Nodes[0], "cannot see the cluster's last backup"
	if awaitBackups(t, n.Config, 3, anyBackup); n.LoggedSince(0, warning) {
		t.Error("the node warns while the volume is mounted")
	}
	n.Kill()
	must(t, errors.Join(os.Remove(place), os.Symlink(empty, place)))
	n.Start()
	n.AwaitLogged(0, warning)
	awaitBackups(t, n.Config, 1, anyBackup)
}
