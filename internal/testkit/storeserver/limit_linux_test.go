//go:build setup

package storeserver

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/procfs"
)

// PostgreSQL starts a process for each connection, also while the limit is being changed.
func TestTheFileLimitReachesNewProcesses(t *testing.T) {
	s := mustStart(t, Options{Kind: Postgres})
	var connecting sync.WaitGroup
	defer connecting.Wait()
	for round := range uint64(4) {
		for range 3 {
			connecting.Go(func() {
				conn, err := pgconn.Connect(t.Context(), s.URL())
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { _ = conn.Close(context.Background()) })
			})
		}
		want := (20 + round) << 20
		if err := s.LimitFiles(want); err != nil {
			t.Fatal(err)
		}
		connecting.Wait()
		for _, pid := range s.pids() {
			p, err := procfs.NewProc(pid)
			if err != nil {
				continue // it has ended
			}
			if limits, err := p.Limits(); err == nil && limits.FileSize != 0 && limits.FileSize != want {
				t.Errorf("process %d has the limit %d, want %d", pid, limits.FileSize, want)
			}
		}
	}
}
