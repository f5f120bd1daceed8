//go:build compat

package compat_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

var writeFixtures = flag.Bool("write-fixtures", false, "write the missing fixtures of the last release")

// TestWriteFixtures runs only under ci/compat --write-fixtures. It lets the programs of the last release store data, and
// never replaces a fixture.
func TestWriteFixtures(t *testing.T) {
	if !*writeFixtures {
		t.Skip("run ci/compat --write-fixtures after adding a release")
	}
	for f, write := range map[fixture]func(t *testing.T, dir string){
		mainFixture: writeMain, storesFixture: writeStores, guardsFixture: writeGuards, schemasFixture: writeSchemas,
		backupsFixture: writeBackups,
	} {
		path := lastRelease().path(f)
		t.Run(filepath.Base(path), func(t *testing.T) {
			if _, err := os.Stat(path); err == nil {
				t.Skipf("%s exists", path)
			}
			t.Parallel()
			dir := t.TempDir()
			if write(t, dir); !t.Failed() {
				mustRun(t, dir, "sh", "-c", `tar -caf "$0" -- *`, path)
			}
		})
	}
}

func writeMain(t *testing.T, dir string) {
	writeRaftDirectories(t, dir)
	for file, marks := range marksFiles(lastRelease()) {
		// Each mark is raised twice, so that a journal has outdated lines.
		mustRun(t, dir, released.tool(t, "marks"), slices.Concat([]string{file}, pairsOf(marks, -1), pairsOf(marks, 0))...)
	}
	for _, p := range released.callers(pythonPackage, nodePackage) {
		p.wantAdmission(t, dir, -1, "admitted")
		p.wantAdmission(t, dir, 0, "admitted")
	}
	writeGuardedTables(t, dir)
	for _, kind := range directStores {
		writeDirectRegistry(t, kind, dir)
	}
}

func writeRaftDirectories(t *testing.T, dir string) {
	c := fixtureCluster(t, "", raftHosts...)
	c.grantAssignments()
	c.start(released)
	leader, done := c.fillWithWork(shortTTL) // A restore may wait for the longest TTL in the backup.
	// The logs differ in length.
	c.Nodes[2].Kill()
	c.post("/control/members/late/cordon", object{})
	c.declare("billing/late")
	all := c.Nodes
	c.Nodes = all[:2]
	written := c.contents(lastRelease(), released)
	written.work = done
	c.Nodes = all
	for _, n := range all[:2] {
		harness.Await(t, patience, n.ID+" has written audit.db", func() error { return c.recordsOnDisk(n, written.Records) })
	}
	c.freeze(dir, leader, written)
	mustRun(t, dir, released.program(t, "leaderd"), append([]string{"backup", backupFile}, c.configFlags()...)...)
}

// freeze kills the nodes and their leader, so that the next release has to replay a log and end a session. It copies the
// data directories to dir.
func (c *cluster) freeze(dir string, leader *member, written contents) {
	c.t.Helper()
	c.kill()
	leader.Kill()
	must(c.t, os.MkdirAll(dir, 0o700))
	writeJSON(c.t, filepath.Join(dir, contentsFile), written)
	for _, n := range c.Nodes {
		mustRun(c.t, ".", "cp", "-a", c.dataDir(n), dir)
	}
}

func writeStores(t *testing.T, dir string) {
	for _, kind := range storeserver.Kinds {
		server := startServer(t, kind)
		c := storeCluster(t, lastRelease(), server)
		c.grantAssignments()
		c.start(released)
		leader, done := c.fillWithWork(longTTL)
		written := c.contents(lastRelease(), released)
		written.work = done
		if kind == storeserver.Postgres {
			guardOrders(t, server)
			wantOrdersGuarded(t, server)
		}
		c.freeze(filepath.Join(dir, string(kind)), leader, written)
		dumpStore(t, server, filepath.Join(dir, string(kind), dumpFile))
	}
}

// writeDirectRegistry lets copies fill a registry. The last copy is killed while it leads.
func writeDirectRegistry(t *testing.T, kind storeserver.Kind, dir string) {
	server, sdk := startServer(t, kind), caller{source: released, language: goSDK}
	c := directRegistry(t, server)
	var done work
	c.storeWork("early", &done)
	c.storePlacement("early")
	for i := range 80 { // These runs exceed the 384 entries at which a copy takes a snapshot.
		c.wantRun(sdk, job{Scope: "many-keys", Key: strconv.Itoa(i)}, "succeed")
	}
	c.storeWork("late", &done)
	c.storePlacement("late")
	c.omnirelay(released, "mesh", "peers", "cordon", "spare", "--force", "--why", "maintenance")
	c.directTTL = restoredTTL
	leader := c.startCall(sdk.command(c, "run", "work"))
	leader.awaitLine("leading ")
	written := c.directContents(released)
	written.work = done
	leader.Kill()
	dump, contents := directFiles(kind)
	dumpStore(t, server, filepath.Join(dir, dump))
	writeJSON(t, filepath.Join(dir, contents), written)
}

func writeGuardedTables(t *testing.T, dir string) {
	server := startServer(t, storeserver.Postgres)
	db := openDatabase(t, server)
	installGuard(t, released, db)
	mustExec(t, db, asLeader("billing/eu", 7, "INSERT INTO one_scope VALUES (1, 0); INSERT INTO any_scope VALUES (1, 0)"))
	mustExec(t, db, "INSERT INTO by_columns VALUES (1, 'billing/eu', 8, 0); INSERT INTO by_position VALUES (1, 'billing/eu', 8, 0)")
	mustExec(t, db, string(readFile(t, "testdata/guards/required.sql")))
	wantGuarded(t, lastRelease(), db, "in the release")
	dumpStore(t, server, filepath.Join(dir, guardedDump))
}

func writeGuards(t *testing.T, dir string) {
	postgres, redis := startServer(t, storeserver.Postgres), startServer(t, storeserver.Redis)
	mustRun(t, dir, released.tool(t, "guards"), append([]string{postgres.URL(), redis.Address()}, pairsOf(guardMarks, 0)...)...)
	for _, server := range []*storeserver.Server{postgres, redis} {
		dumpStore(t, server, filepath.Join(dir, guardsDump(server.Kind())))
	}
}

func writeBackups(t *testing.T, dir string) {
	c := newCluster(t, 1, backupsIn(dir))
	c.start(released)
	c.declare(backedUpScope)
	awaitNewBackup(t, dir)
	c.stop(c.Nodes[0])
}

func writeSchemas(t *testing.T, dir string) {
	writeFile(t, filepath.Join(dir, migrationsFile), strings.Join(migrations(t, released), "\n")+"\n")
	var fields string
	numbers := numbersOf(t, released)
	for _, number := range slices.Sorted(maps.Keys(numbers)) {
		if strings.HasPrefix(number, storedPackage) {
			fields += fmt.Sprintf("%s: %s\n", number, numbers[number])
		}
	}
	writeFile(t, filepath.Join(dir, fieldsFile), fields)
}
