//go:build compat

package compat_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func (c *cluster) importNode(n *harness.Node, args ...string) (string, error) {
	c.t.Helper()
	return run(c.dir, today.program(c.t, "leaderd"), append([]string{"import", "--config", n.Config}, args...)...)
}

// wantImportAdvice checks that today's leaderd refuses a node's data, and names the release and the exact command.
func (c *cluster) wantImportAdvice(n *harness.Node, r release) {
	c.t.Helper()
	c.restart(n, today)
	code, said := n.AwaitExit(patience), n.LogTail(1)
	if code == 0 || !strings.Contains(said, "release "+r.name) || !strings.Contains(said, "leaderd import --config "+n.Config) || strings.Contains(said, "damaged") {
		c.t.Fatalf("%s exits with code %d and says: %s", n.ID, code, said)
	}
}

// TestRaftDirectoriesAreImportedWhole imports each node as if it ran on a machine of its own. The fixture's last node
// lacks the latest entries.
func TestRaftDirectoriesAreImportedWhole(t *testing.T) {
	eachRelease(t, release.needsImport, func(t *testing.T, r release) {
		c := fixtureCluster(t, "", raftHosts...)
		r.unpack(t, mainFixture, c.dir)
		stored, stale := storedContents(t, c.dir, contentsFile), c.Nodes[2]
		c.wantImportAdvice(stale, r)
		must(t, os.Remove(filepath.Join(c.dataDir(stale), "lock")))
		c.wantImportAdvice(stale, r)

		var copies []string
		for _, n := range c.Nodes {
			copies = append(copies, n.ID+".db")
			must(t, os.WriteFile(filepath.Join(c.dir, n.ID+".db"), readFile(t, c.dataDir(n), "raft.db"), 0o600))
		}
		for _, n := range c.Nodes {
			_, err := c.importNode(n, copies...)
			must(t, err)
		}
		c.start(today)
		c.wantWhole(r, stored)
		c.omnirelay(today, "mesh", "leaders", "audit", "--after", "0", "--verify")
		c.wantWholeAfterRestart(r, stored)
	})
}

// TestExternalStoresAreImportedWhole interrupts each import once. In one fixture, release 0.3 has begun the import, and
// closed the log with another text.
func TestExternalStoresAreImportedWhole(t *testing.T) {
	eachRelease(t, release.needsImport, func(t *testing.T, r release) {
		for _, folder := range []string{"etcd", "postgres", "redis", "postgres-begun-by-0.3"} {
			t.Run(folder, func(t *testing.T) {
				t.Parallel()
				kind, _, _ := strings.Cut(folder, "-")
				importStore(t, r, startServer(t, storeserver.Kind(kind)), folder)
			})
		}
	})
}

func importStore(t *testing.T, r release, server *storeserver.Server, folder string) {
	c, stored := loadStore(t, r, server, folder)
	n := c.Nodes[0]
	c.wantImportAdvice(n, r)
	// The store itself is refused too, so an empty data directory does not start a new registry. Once an import has begun,
	// the closed log prevents that.
	if !strings.Contains(folder, "begun") {
		must(t, os.Rename(c.dataDir(n), c.dataDir(n)+"-aside"))
		c.wantImportAdvice(n, r)
		must(t, errors.Join(os.RemoveAll(c.dataDir(n)), os.Rename(c.dataDir(n)+"-aside", c.dataDir(n))))
	}

	// An impossible --above ends the import after it has closed the old log, and before it has filled the new one.
	if _, err := c.importNode(n, "--above", "9007199254740992"); err == nil || !strings.Contains(err.Error(), "check --above") {
		t.Fatalf("the import that must fail got the error %v", err)
	}
	c.wantImportAdvice(n, r)
	for range 2 {
		_, err := c.importNode(n)
		must(t, err)
	}
	c.start(today)
	c.wantWhole(r, stored)
	if server.Kind() == storeserver.Postgres {
		wantOrdersGuarded(t, server)
	}
}

// TestImportReplaysLikeTheRelease imports random histories that the release's own state machine wrote. The import fails
// unless its replay produces every stored audit record.
func TestImportReplaysLikeTheRelease(t *testing.T) {
	eachRelease(t, release.needsImport, func(t *testing.T, r release) {
		for _, folder := range []string{"with-snapshot", "without-snapshot"} {
			c := newCluster(t, 1, localcluster.Settings{})
			r.unpack(t, historiesFixture, c.dir, folder)
			lines := contentLines(string(readFile(t, c.dir, "expected.txt"))) // what the import must report, and then the other voters
			args := []string{"--accept-loss"}
			for _, voter := range lines[1:] {
				args = append(args, "--without", voter)
			}
			if out, err := c.importNode(c.Nodes[0], args...); err != nil || !strings.Contains(out, lines[0]) || strings.Contains(out, "Warning") {
				t.Errorf("%s: want %s; got %s, %v", folder, lines[0], out, err)
			}
		}
	})
}

// TestPostgresImportNeedsTheOwnerOnce uses the roles that leaderd postgres roles of the release created.
func TestPostgresImportNeedsTheOwnerOnce(t *testing.T) {
	eachRelease(t, release.needsImport, func(t *testing.T, r release) {
		server := startServer(t, storeserver.Postgres)
		c := storeCluster(t, r, server)
		r.unpack(t, storesFixture, c.dir, "postgres-with-roles")
		mustExec(t, openDatabase(t, server), string(readFile(t, c.dir, "roles.sql"))+
			"CREATE ROLE migrator LOGIN IN ROLE leadership_owner; CREATE ROLE runner LOGIN IN ROLE leadership_runtime;"+
			"DROP SCHEMA IF EXISTS leadership") // The dump creates it again.
		restoreStore(t, server, filepath.Join(c.dir, dumpFile))
		n := c.Nodes[0]
		importAs := func(user string) error {
			writeFile(t, n.Config, regexp.MustCompile(`postgres://\w+@`).ReplaceAllString(string(readFile(t, n.Config)), "postgres://"+user+"@"))
			_, err := c.importNode(n)
			return err
		}
		if err := importAs("runner"); err == nil || !strings.Contains(err.Error(), "a member of leadership_owner") {
			t.Fatalf("the runtime role got the error %v", err)
		}
		must(t, importAs("migrator"))
		must(t, importAs("runner"))
		c.start(today)
		c.wantWhole(r, storedContents(t, c.dir, contentsFile))
	})
}
