//go:build setup

package recovery_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A cluster loses everything three times. It is restored, then started empty, and then must wait again.
func TestNoClusterStartsEmptyBesideItsBackups(t *testing.T) {
	for _, store := range append([]string{harness.Raft}, harness.ExternalStores...) {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			backups := t.TempDir()
			c := harness.New(t, harness.Options{Settings: settings + grant + fmt.Sprintf("backup: {interval: 1s, directory: %q}\n", backups)})
			l := &loss{T: t, cluster: c, store: store}
			for _, n := range c.Nodes {
				l.raftConfigs = append(l.raftConfigs, n.Config)
			}
			if !runOnce(t, c) {
				t.Fatal("the job did not run")
			}
			full, fences := awaitBackups(t, c.Nodes[0].Config, 3, func(b listedBackup) bool { return b.jobs == "1" }), map[string]uint64{}
			grown(t, fences, c.AwaitSettled(harness.StartWithin))

			l.loseEverything()
			grown(t, fences, l.followAdvice("--name", full.name))
			if runOnce(t, c) {
				t.Error("the completed job ran again after the restore")
			}

			l.loseEverything()
			grown(t, fences, l.followAdvice("--empty"))
			if !runOnce(t, c) {
				t.Error("the empty cluster knows the job")
			}

			must(t, os.Rename(backups, backups+".unmounted"))
			l.stop()
			startNodes(c) // a restart needs no place
			must(t, os.Rename(backups+".unmounted", backups))
			l.loseEverything()
		})
	}
}

// loss is a cluster that loses its data directories and its store.
type loss struct {
	*testing.T
	cluster     *harness.Cluster
	store       string
	raftConfigs []string
}

func (l *loss) stop() {
	for _, n := range l.cluster.Nodes {
		n.Kill()
	}
}

// loseEverything returns when all nodes refuse to bootstrap, and their logs and status say so.
func (l *loss) loseEverything() {
	l.Helper()
	loseAllData(l.T, l.cluster)
	to := inRaft
	if l.store != harness.Raft {
		to = newPlace(l, storeserver.Kind(l.store))
	}
	var logged []int64
	for i, n := range l.cluster.Nodes {
		n.Config, logged = to.config(n, l.raftConfigs[i]), append(logged, n.LogSize())
		n.Start()
	}
	const reason = "holds backups of cluster " + clusterID
	awaitNotReady(l, l.cluster.Nodes, reason)
	for i, n := range l.cluster.Nodes {
		n.AwaitLogged(logged[i], "leaderd restore --config FILE --name NAME")
	}
	text, code := harness.Output(l, commandWithin, "omnirelay", "status", "--cluster", l.cluster.ManifestPath())
	if text = strings.Join(strings.Fields(text), " "); code == 0 || strings.Count(text, reason) != 1 || !strings.Contains(text, "--empty") {
		l.Fatalf("status must fail, and give the reason once, with the steps; exit %d\n%s", code, text)
	}
}

// followAdvice restores as status says. It deletes nothing that the waiting nodes have written.
func (l *loss) followAdvice(what ...string) harness.Leaders {
	l.Helper()
	l.stop()
	for i, n := range l.cluster.Nodes {
		if i == 0 || l.store == harness.Raft {
			leaderd(l, append([]string{"restore", "--config", n.Config}, what...)...)
		}
	}
	return startNodes(l.cluster)
}

func TestAFirstStartWaitsUntilItsPlaceCanBeListed(t *testing.T) {
	t.Parallel()
	backups := filepath.Join(t.TempDir(), "mount")
	must(t, os.Mkdir(backups, 0o700))
	c := harness.New(t, harness.Options{Settings: settings + fmt.Sprintf("backup: {directory: %q}\n", backups)})
	loseAllData(t, c)
	must(t, os.RemoveAll(backups))
	for _, n := range c.Nodes {
		n.Start()
	}
	awaitNotReady(t, c.Nodes, "create or mount it")
	must(t, os.Mkdir(backups, 0o700))
	c.AwaitSettled(harness.StartWithin)
}
