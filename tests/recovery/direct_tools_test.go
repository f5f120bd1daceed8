//go:build setup

package recovery_test

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/system/buildinfo"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestStatusReportsAStoreThatAcceptsNoWrites(t *testing.T) {
	check := func(t *testing.T, url, want string, spoil func()) {
		d := &directStore{T: t, url: url}
		d.says(0, "", "run --scope job --once k --ttl 1m -- true")
		if first, second := d.says(0, "healthy", "status --timeout 1m"), d.says(0, "healthy", "status --timeout 1m"); first != second {
			t.Errorf("status changed the registry:\n%s\n%s", first, second)
		}
		spoil()
		d.says(1, want, "status --timeout 1m")
		d.says(1, "does not accept writes", "status --nodes -o json --timeout 1m")
	}
	t.Run("redis", func(t *testing.T) {
		url := "redis://" + startServer(t, storeserver.Redis, t.TempDir()).Address()
		check(t, url, "memory is full", func() { must(t, exec.Command("redis-cli", "-u", url, "config", "set", "maxmemory", "1").Run()) })
	})
	t.Run("etcd", func(t *testing.T) {
		address := startServer(t, storeserver.Etcd, t.TempDir(), "--quota-backend-bytes", "1000000").Address()
		check(t, "etcd://"+address, "unwritable", func() {
			put := `{"key":"AAAA","value":"` + strings.Repeat("A", 1_400_000) + `"}`
			answer, err := http.Post("http://"+address+"/v3/kv/put", "application/json", strings.NewReader(put))
			must(t, err)
			defer answer.Body.Close()
			if out, _ := io.ReadAll(answer.Body); !strings.Contains(string(out), "space exceeded") {
				t.Fatalf("etcd is not full: %s", out)
			}
		})
	})
	t.Run("postgres", func(t *testing.T) {
		server := startServer(t, storeserver.Postgres, t.TempDir())
		check(t, server.URL(), "could not extend", func() { // the table becomes larger than any file may grow
			fill := `INSERT INTO leadership.cell SELECT 'z' || n, convert_to(repeat('x', 1900), 'UTF8') FROM generate_series(1, 9000) n`
			must(t, exec.Command("psql", server.URL(), "-c", fill, "-c", "CHECKPOINT").Run())
			must(t, server.LimitFiles(16<<20))
		})
	})
}

func TestNoCommandListsALeaderThatAFullStoreHasStopped(t *testing.T) {
	d := &directStore{T: t, url: "redis://" + startServer(t, storeserver.Redis, t.TempDir()).Address()}
	leader := d.command("run", "--scope", "work", "--ttl", "2s", "--quiet", "--", "sh", "-c", "echo begun; exec sleep 3600")
	_, begun := d.background(leader)
	begun()
	must(t, exec.Command("redis-cli", "-u", d.url, "config", "set", "maxmemory", "1").Run())
	poll.Until(t, "the list of leaders to fail", func() bool { return d.command("mesh", "leaders", "status", "--timeout", "1m").Run() != nil })
	d.says(1, "does not accept writes", "mesh leaders status --timeout 1m")
	d.says(1, "does not accept writes", "mesh peers list --timeout 1m")
	d.says(0, "ELECTED", "mesh leaders audit --timeout 1m")
	if out := d.says(0, `code="store-unavailable"`, "status -o prometheus --timeout 1m"); strings.Contains(out, "may be dead") {
		t.Errorf("the export advises a longer timeout:\n%s", out)
	}
}

func TestToolsDescribeJobsInDirectMode(t *testing.T) {
	d := newDirectStore(t, storeserver.Redis)
	const run = "run --scope job --ttl 1m --once-per 1200mo --time-zone "
	d.says(0, "", run+"US/Eastern -- true")
	d.says(0, "", run+"America/New_York -- false")
	must(t, d.command("jobs", "forget", "--scope", "job", "--schedule", "1200mo America/New_York").Run())
	d.says(1, "", run+"America/New_York -- false")
	d.says(0, `failed ("exit code 1")`, "mesh leaders explain --scope job")

	_, begun := d.background(d.command("run", "--scope", "long", "--once", "k", "--quiet", "--", "sh", "-c", "echo begun; exec sleep 3600"))
	begun()
	if out := d.says(0, buildinfo.Number, "store upgrade --dry-run"); !strings.Contains(strings.Join(strings.Fields(out), " "), "continues 1 long") {
		t.Errorf("the running job is not listed:\n%s", out)
	}
}
