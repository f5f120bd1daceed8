//go:build setup

package postgres_test

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// pooler runs pgbouncer in transaction mode before a server, on a Unix socket, with
// fewer connections to the server than clients use.
func pooler(t *testing.T, server *storeserver.Server) (url string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "pool") // short: it becomes the name of a socket
	ok(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	cmd := exec.Command("/usr/sbin/pgbouncer", filepath.Join(dir, "ini"))
	ok(t, os.WriteFile(filepath.Join(dir, "ini"), fmt.Appendf(nil, `
[databases]
postgres = host=127.0.0.1 port=%d dbname=postgres user=postgres
[pgbouncer]
pool_mode = transaction
auth_type = any
unix_socket_dir = %s
listen_port = 6432
default_pool_size = 3
`, portOf(t, server), dir), 0o644))
	if os.Geteuid() == 0 { // as which it refuses to run
		u, err := user.Lookup("postgres")
		ok(t, err)
		uid, err := strconv.Atoi(u.Uid)
		ok(t, err)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
		ok(t, os.Chown(dir, uid, -1))
	}
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	process, err := spawn.Start(cmd)
	ok(t, err)
	t.Cleanup(func() {
		process.Kill()
		if t.Failed() {
			t.Logf("pgbouncer: %s", said.String())
		}
	})
	poll.Until(t, "the pooler to answer", func() bool {
		conn, err := net.Dial("unix", filepath.Join(dir, ".s.PGSQL.6432"))
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	return "postgres://postgres@/postgres?host=" + dir + "&port=6432&sslmode=disable"
}

// Through a pooler in transaction mode everything works.
func TestTransactionPooler(t *testing.T) {
	server := start(t)
	url := pooler(t, server)
	o := postgres.Options{URL: url, ClusterID: cluster}
	first := opened(t, o)
	var stores []*stores.Log
	for range 3 {
		stores = append(stores, opened(t, o))
	}
	write(t, first, 3)
	var wait sync.WaitGroup
	for _, s := range stores {
		for range 3 {
			wait.Go(func() {
				for range 30 {
					if r := try(s, &store.Call{Confirm: &store.Confirm{Term: 1, Beat: true}}); r.Status != store.OK {
						t.Errorf("%+v", r)
					}
					if r := try(s, &store.Call{Fetch: &store.Fetch{MaxBytes: 1 << 20}}); r.Status != store.OK || len(r.Entries) != 3 {
						t.Errorf("%+v", r)
					}
				}
			})
		}
	}
	wait.Wait()
	if beat := confirmed(t, first).Lead.Beat; beat != 270 {
		t.Errorf("beat %d, want 270", beat)
	}
	// Nothing of a transaction is left behind in the sessions that others get.
	behind := session(t, url+"&default_query_exec_mode=simple_protocol")
	for range 5 {
		if left := value[string](t, behind, "SELECT current_setting('statement_timeout') || current_setting('lock_timeout')"); left != "00" {
			t.Errorf("settings are left in the pooler: %s", left)
		}
	}
}
