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
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A backup's process is killed while it reads its file back, and then the node of the next attempt is. Another node repeats
// the backup, and the interrupted ones neither count nor stay.
func TestAnotherNodeRepeatsAnInterruptedBackup(t *testing.T) {
	t.Parallel()
	server := startServer(t, storeserver.S3, t.TempDir())
	bucket := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Address()})
	var released atomic.Bool
	var held atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if released.Load() || r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, ".backup") {
			bucket.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Last-Modified", "Thu, 01 Jan 1970 00:00:00 GMT")
		w.Header().Set("Content-Length", "1")
		w.(http.Flusher).Flush() // only a header has a timeout
		held.Add(1)
		<-r.Context().Done()
	}))
	t.Cleanup(proxy.Close)
	c := harness.New(t, harness.Options{Settings: "leaseDuration: 4s\nbackup: {interval: 168h, " + server.Settings(proxy.Listener.Addr().String()) + "}\n"})
	awaitHeld := func(attempts int32) (taker *harness.Node, child int) {
		harness.Await(t, harness.StartWithin, "a backup that is read back", func() error {
			if n := held.Load(); n < attempts {
				return fmt.Errorf("%d were held", n)
			}
			if taker, child = c.BackupProcess(); taker == nil {
				return errors.New("no node has a backup process")
			}
			return nil
		})
		return taker, child
	}

	taker, child := awaitHeld(1)
	score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", child))
	must(t, err)
	if priority, err := syscall.Getpriority(syscall.PRIO_PGRP, child); err != nil || 20-priority < 10 || string(score) != "1000\n" {
		t.Errorf("the child's most favoured thread has the niceness %d (%v), and its OOM score adjustment is %s", 20-priority, err, score)
	}
	must(t, syscall.Kill(child, syscall.SIGKILL))
	taker.AwaitLogged(0, "perhaps for lack of memory")

	taker, child = awaitHeld(2)
	config := c.Nodes[0].Config
	if rows := listBackups(t, config); len(rows) != 2 || rows[0].verified || rows[1].verified {
		t.Errorf("an interrupted backup counts: %v", rows)
	}
	released.Store(true)
	taker.Kill()
	harness.Await(t, stopWithin, "the child's exit", func() error {
		if arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", child)); len(arguments) > 0 { // a zombie has none
			return errors.New("it runs")
		}
		return nil
	})
	harness.Await(t, harness.StartWithin, "a backup, and no leftovers", func() error {
		if rows := listBackups(t, config); len(rows) == 0 || slices.ContainsFunc(rows, func(b listedBackup) bool { return !b.verified }) {
			return fmt.Errorf("the place holds %v", rows)
		}
		return nil
	})
}
