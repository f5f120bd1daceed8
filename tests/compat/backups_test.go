//go:build compat

package compat_test

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// backedUpScope is declared in the newest backup of [backupsFixture].
const backedUpScope = "billing/backed-up"

// backupsIn returns the settings of nodes that take frequent backups, and keep all of them in dir.
func backupsIn(dir string) localcluster.Settings {
	return localcluster.Settings{Leadership: longLeases + fmt.Sprintf("backup: {interval: 2s, keep: 1000, directory: %q}\n", dir)}
}

// verifiedBackups returns the names of the backups in dir that have a receipt, oldest first.
func verifiedBackups(t *testing.T, dir string) []string {
	t.Helper()
	names, err := fs.Glob(os.DirFS(dir), "*.backup.json")
	must(t, err)
	for i, name := range names {
		names[i] = strings.TrimSuffix(name, ".json")
	}
	return names
}

// awaitNewBackup waits for a backup that begins after the call. That is the second one, because one may be running.
func awaitNewBackup(t *testing.T, dir string) {
	t.Helper()
	want := len(verifiedBackups(t, dir)) + 2
	harness.Await(t, patience, "a new backup", func() error {
		if names := verifiedBackups(t, dir); len(names) < want {
			return fmt.Errorf("the backups are %v, want %d", names, want)
		}
		return nil
	})
}

// TestScheduledBackupsOpen lists the backups that a release's node has taken, and restores the newest by its name.
func TestScheduledBackupsOpen(t *testing.T) {
	eachRelease(t, release.hasScheduledBackups, func(t *testing.T, r release) {
		dir := t.TempDir()
		r.unpack(t, backupsFixture, dir)
		c, names := newCluster(t, 1, backupsIn(dir)), verifiedBackups(t, dir)
		restore := append([]string{"restore"}, c.configFlags()...)
		list := mustRun(t, c.dir, today.program(t, "leaderd"), append(restore, "--list")...)
		wantKept(t, "backups", names, strings.Fields(list))
		if strings.Contains(list, "not verified") {
			t.Errorf("a receipt of the release is not accepted:\n%s", list)
		}
		mustRun(t, c.dir, today.program(t, "leaderd"), append(restore, "--name", names[len(names)-1])...)
		must(t, c.Nodes[0].Node.Start(today.program(t, "leaderd")))
		c.awaitReady(c.Nodes[0])
		if scopes := string(c.get("/control/scopes")); !strings.Contains(scopes, backedUpScope) {
			t.Errorf("the restored registry lacks %s:\n%s", backedUpScope, scopes)
		}
	})
}

var backupSeries = regexp.MustCompile(`Z-(\w+)-\d+\.backup$`)

// TestBackupsContinueTheirSeries upgrades a node and rolls it back. A new series would keep the earlier backups from being pruned.
func TestBackupsContinueTheirSeries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newCluster(t, 1, backupsIn(dir))
	c.start(released)
	awaitNewBackup(t, dir)
	for _, s := range []*source{today, released} {
		if s == released && lastRelease().protocol != protocolOf(t, today) {
			break // The release refuses the data of a newer protocol.
		}
		c.restartBetweenBackups(s)
		awaitNewBackup(t, dir)
	}
	names := verifiedBackups(t, dir)
	first := backupSeries.FindStringSubmatch(names[0])[1]
	if slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(name, "-"+first+"-") }) {
		t.Errorf("the backups are of several series:\n%s", strings.Join(names, "\n"))
	}
}

// restartBetweenBackups restarts the only node while a cordon keeps it from taking backups. The registry forgets a run that a
// shutdown has stopped. Release 1.1 neither writes nor reads the audit record that identifies such a run's backup, so a shutdown just
// after the receipt would end the series.
func (c *cluster) restartBetweenBackups(s *source) {
	c.t.Helper()
	n := c.Nodes[0]
	c.post("/control/members/"+n.ID+"/cordon", object{})
	harness.Await(c.t, patience, "no backup runs", func() error {
		if leaders := string(c.get("/control/leaders")); strings.Contains(leaders, `"_cluster/backup"`) { // harness.Leaders omits it
			return fmt.Errorf("the leaders are %s", leaders)
		}
		return nil
	})
	c.restart(n, s)
	c.awaitReady(n)
	c.post("/control/members/"+n.ID+"/uncordon", object{})
}
