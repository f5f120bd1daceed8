//go:build compat

package compat_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/adapters/localcluster"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

var writeFixtures = flag.Bool("write-fixtures", false, "write the fixtures of each release that has none")

// The files in a fixture archive, beside the data directories node-1 to node-3, the files of guards and the
// registries in direct mode. An archive holds no keys.
const (
	contentsFile = "contents.json"
	backupFile   = "registry.backup"
)

const frequentSnapshots = "snapshotEntries: 100\n"

func fixturePath(r *source) string {
	return filepath.Join(today.dir, "tests/compat/testdata/fixtures", r.name+".tar.gz")
}

// fixtureCluster returns three nodes at fixed loopback addresses, because the registry stores the addresses of its
// nodes. A lock keeps other tests and other runs on this machine from using them at the same time.
func fixtureCluster(t *testing.T) *cluster {
	t.Helper()
	today.program(t, "leaderd") // before other tests wait for the lock
	harness.Await(t, time.Minute, "the addresses of the fixtures are free", func() error {
		lock, err := disk.Lock(filepath.Join(os.TempDir(), fmt.Sprintf("leadership-compat-%d.lock", os.Getuid())))
		if err == nil {
			t.Cleanup(func() { lock.Close() })
		}
		return err
	})
	var listeners []localcluster.Listeners
	for i := range 3 {
		listeners = append(listeners, localcluster.ListenersFrom(fmt.Sprint("127.74.11.", i+1), 17411))
	}
	return newClusterAt(t, listeners, localcluster.Settings{Leadership: frequentSnapshots})
}

// TestWriteFixtures runs only under ci/compat --write-fixtures. It never replaces a fixture.
func TestWriteFixtures(t *testing.T) {
	if !*writeFixtures {
		t.Skip("run ci/compat --write-fixtures after adding a release")
	}
	eachRelease(t, func(t *testing.T, r *source) {
		t.Run("outcomes", func(t *testing.T) { writeOutcomes(t, r) })
		t.Run("data", func(t *testing.T) { writeData(t, r) })
	})
}

func writeData(t *testing.T, r *source) {
	t.Helper()
	if _, err := os.Stat(fixturePath(r)); err == nil {
		t.Skipf("%s exists", fixturePath(r))
	}
	c := fixtureCluster(t)
	c.grantAssignments(r)
	c.start(r)
	leader, done := c.fillWithWork(r, shortTTL) // A restore may wait for the longest TTL in the backup.
	// The logs differ in length.
	c.Nodes[2].Kill()
	c.post("/control/members/late/cordon", object{})
	c.declare("billing/late")
	all := c.Nodes
	c.Nodes = all[:2]
	written := c.contents(r)
	written.work = done
	c.Nodes = all
	stored, err := json.Marshal(written)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(c.dir, contentsFile), stored, 0o600))
	if r.format >= jobsFormat {
		for _, n := range all[:2] {
			harness.Await(t, patience, n.ID+" has written audit.db", func() error { return c.recordsOnDisk(n, written.Records) })
		}
	}
	// The nodes are killed, so that the next release has to replay their log and end a session.
	c.kill()
	leader.Kill()
	files := []string{contentsFile, "node-1", "node-2", "node-3"}
	if r.format > importedFormat { // that format had no backups
		mustRun(t, c.dir, r.program(t, "leaderd"), append([]string{"backup", backupFile}, c.configFlags()...)...)
		files = append(files, backupFile)
	}
	for file, marks := range marksFiles(r) {
		writeMarks(t, r, filepath.Join(c.dir, file), marks)
		files = append(files, file)
	}
	if r.hasPlacement() {
		files = slices.Concat(files, writePackageMarks(t, r, c.dir), writeGuardedDatabase(t, r, c.dir), writeDirectRegistries(t, r, c.dir))
	}
	mustRun(t, c.dir, "tar", append([]string{"-czf", fixturePath(r)}, files...)...)
}

// unpackFixture writes the files of a release's fixture to dir, and returns what its registry holds.
func unpackFixture(t *testing.T, r *source, dir string) (stored contents) {
	t.Helper()
	if _, err := os.Stat(fixturePath(r)); err != nil {
		t.Fatalf("%v; run ci/compat --write-fixtures and commit the file", err)
	}
	mustRun(t, dir, "tar", "--no-same-owner", "-xzf", fixturePath(r))
	must(t, json.Unmarshal(readFile(t, dir, contentsFile), &stored))
	return stored
}

func TestRaftDirectoriesOpenWhole(t *testing.T) {
	eachReadableRelease(t, func(t *testing.T, r *source) {
		c := fixtureCluster(t)
		stored := unpackFixture(t, r, c.dir)
		if r.format >= jobsFormat {
			// This reads the release's own audit.db, before a node can refill it. The last node was killed early.
			must(t, errors.Join(c.recordsOnDisk(c.Nodes[0], stored.Records), c.recordsOnDisk(c.Nodes[1], stored.Records)))
		}
		c.start(today)
		c.wantWhole(r, stored)
		c.wantWholeAfterRestart(r, stored)
		c.wantWorkContinues(r, stored)
	})
}

// wantWholeAfterRestart kills the nodes once they use the current data format. Each node's audit.db must hold the
// release's records, which the API could also serve from memory, and the nodes must start again.
func (c *cluster) wantWholeAfterRestart(r *source, stored contents) {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.awaitProtocol(n, protocolOf(c.t, today))
	}
	for _, n := range c.Nodes {
		harness.Await(c.t, patience, n.ID+" has the release's records on disk", func() error {
			return c.recordsOnDisk(n, stored.Records)
		})
	}
	c.kill()
	c.start(today)
	if lost := lostContents(stored, c.contents(r)); lost != "" {
		c.t.Errorf("after a restart, the registry differs from what the release stored (-stored +opened):\n%s", lost)
	}
}

// recordsOnDisk returns an error unless a node's audit.db starts with the given records.
func (c *cluster) recordsOnDisk(n *harness.Node, want []object) error {
	c.t.Helper()
	readFile(c.t, c.dataDir(n), "log", "audit.db")
	_, audit, err := raftlog.Read(raftlog.Options{Dir: c.dataDir(n), ClusterID: "compat", NodeID: registry.NodeIDOf(n.ID)})
	if err != nil {
		return err
	}
	records, err := audit.Records(0, len(want))
	if err == nil && (len(records) != len(want) || records[0].Seq != 1) {
		err = fmt.Errorf("%s has %d of %d records", n.ID, len(records), len(want))
	}
	return errors.Join(err, audit.Close(), registry.VerifyChain(nil, records))
}

func TestBackupRestoresWhole(t *testing.T) {
	eachReadableRelease(t, func(t *testing.T, r *source) {
		dir := t.TempDir()
		stored := unpackFixture(t, r, dir)
		c := newCluster(t, 3, localcluster.Settings{})
		mustRun(t, dir, today.program(t, "leaderd"), append([]string{"restore", backupFile}, c.configFlags()...)...)
		c.start(today)
		c.wantWhole(r, stored)
		c.wantWorkContinues(r, stored)
	})
}
