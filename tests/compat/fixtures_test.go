//go:build compat

package compat_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// These files are in the fixtures, beside the data directories.
const (
	contentsFile = "contents.json"
	backupFile   = "registry.backup"
	dumpFile     = "store.dump"
)

const frequentSnapshots = "snapshotEntries: 100\n"

// raftHosts are the addresses of the nodes in [mainFixture].
var raftHosts = []string{"127.74.11.1", "127.74.11.2", "127.74.11.3"}

// fixtureCluster returns nodes at fixed loopback addresses, because the registry stores the addresses of its
// nodes. A lock keeps other tests and other runs on this machine from using them at the same time.
func fixtureCluster(t *testing.T, settings string, hosts ...string) *cluster {
	t.Helper()
	buildPrograms(t)
	harness.Await(t, time.Minute, "the addresses of the fixture are free", func() error {
		lock, err := disk.Lock(filepath.Join(os.TempDir(), fmt.Sprintf("leadership-compat-%d-%s.lock", os.Getuid(), hosts[0])))
		if err == nil {
			t.Cleanup(func() { lock.Close() })
		}
		return err
	})
	var listeners []localcluster.Listeners
	for _, host := range hosts {
		listeners = append(listeners, localcluster.ListenersFrom(host, 17411))
	}
	return newClusterAt(t, listeners, localcluster.Settings{Leadership: frequentSnapshots + settings})
}

// storedContents returns what the release read from the registry in an unpacked fixture.
func storedContents(t *testing.T, path ...string) (stored contents) {
	t.Helper()
	must(t, json.Unmarshal(readFile(t, path...), &stored))
	return stored
}

// The subtests run one after another, because they need the same addresses.
func TestRaftDirectoriesOpenWhole(t *testing.T) {
	t.Parallel()
	for _, r := range slices.DeleteFunc(slices.Clone(releases), release.needsImport) {
		t.Run(r.name, func(t *testing.T) {
			c := fixtureCluster(t, "", raftHosts...)
			r.unpack(t, mainFixture, c.dir)
			stored := storedContents(t, c.dir, contentsFile)
			if r.hasJobs() {
				// This reads the release's own audit.db, before a node can refill it. The last node was killed early.
				must(t, errors.Join(c.recordsOnDisk(c.Nodes[0], stored.Records), c.recordsOnDisk(c.Nodes[1], stored.Records)))
			}
			c.wantBackupToChangeNothing(c.logFiles)
			c.start(today)
			c.wantWhole(r, stored)
			c.wantWholeAfterRestart(r, stored)
			c.wantWorkContinues(r, stored)
		})
	}
}

// wantBackupToChangeNothing shows that a backup does not raise the protocol. data returns the stored data.
func (c *cluster) wantBackupToChangeNothing(data func() string) {
	c.t.Helper()
	before := data()
	mustRun(c.t, c.t.TempDir(), today.program(c.t, "leaderd"), append([]string{"backup", backupFile}, c.configFlags()...)...)
	if data() != before {
		c.t.Error("a backup has changed the stored data")
	}
}

// logFiles returns the names and checksums of the files in the nodes' logs.
func (c *cluster) logFiles() string {
	c.t.Helper()
	return mustRun(c.t, c.dir, "sh", "-c", "sha256sum node-*/log/*")
}

// wantWholeAfterRestart kills the nodes. Each node's audit.db must hold the release's records, which the API could also
// serve from memory, and the nodes must start again.
func (c *cluster) wantWholeAfterRestart(r release, stored contents) {
	c.t.Helper()
	for _, n := range c.Nodes {
		harness.Await(c.t, patience, n.ID+" has the release's records on disk", func() error {
			return c.recordsOnDisk(n, stored.Records)
		})
	}
	c.kill()
	c.start(today)
	if lost := lostContents(stored, c.contents(r, today)); lost != "" {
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
	eachRelease(t, release.opensByItself, func(t *testing.T, r release) {
		dir := t.TempDir()
		r.unpack(t, mainFixture, dir)
		stored := storedContents(t, dir, contentsFile)
		c := newCluster(t, 3, localcluster.Settings{})
		mustRun(t, dir, today.program(t, "leaderd"), append([]string{"restore", backupFile}, c.configFlags()...)...)
		c.start(today)
		c.wantWhole(r, stored)
		c.wantWorkContinues(r, stored)
	})
}

// TestLongAuditFileOpensWhole needs the audit file of format 2, because neither the snapshot nor the log has the oldest records.
func TestLongAuditFileOpensWhole(t *testing.T) {
	eachRelease(t, func(r release) bool { return r.format == 2 }, func(t *testing.T, r release) {
		c := fixtureCluster(t, "", "127.74.12.1")
		r.unpack(t, auditFixture, c.dir)
		var stored struct {
			Records int
			Digest  string // of each record's number and hash, as the release served them
		}
		must(t, json.Unmarshal(readFile(t, c.dir, "trail.json"), &stored))
		if stored.Records <= core.MaxHistory {
			t.Fatalf("the registry itself keeps all %d records", stored.Records)
		}
		for _, start := range []string{"first", "second"} {
			c.start(today)
			c.awaitProtocol(c.Nodes[0], protocolOf(t, today))
			trail, digest := c.AwaitTrail(patience), sha256.New()
			for _, record := range trail[:min(len(trail), stored.Records)] {
				fmt.Fprintln(digest, record.Seq, record.Hash)
			}
			if fmt.Sprintf("%x", digest.Sum(nil)) != stored.Digest {
				t.Fatalf("after the %s start, the records %d to %d do not begin with the release's %d", start, trail[0].Seq, trail[len(trail)-1].Seq, stored.Records)
			}
			wantValidTrail(t, trail)
			if lost := lostContents(storedContents(t, c.dir, contentsFile), c.contents(r, today)); lost != "" {
				t.Fatalf("the registry differs from what the release stored (-stored +opened):\n%s", lost)
			}
			c.kill()
		}
	})
}
