//go:build setup

package recovery_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// listedBackup is a row of leaderd restore --list.
type listedBackup struct {
	name, series, jobs string
	verified           bool
}

// listBackups returns nothing while the place is empty.
func listBackups(t *testing.T, config string) (rows []listedBackup) {
	t.Helper()
	text, code := harness.Output(t, commandWithin, "leaderd", "restore", "--config", config, "--list")
	if code != 0 && strings.Contains(text, "holds no backup") {
		return nil
	} else if code != 0 {
		t.Fatalf("restore --list: exit %d\n%s", code, text)
	}
	for _, line := range strings.Split(strings.TrimSpace(text), "\n")[1:] {
		cells := strings.Fields(line)
		parts := strings.Split(cells[0], "-")
		rows = append(rows, listedBackup{cells[0], parts[len(parts)-2], cells[4], !strings.Contains(line, "not verified")})
	}
	return rows
}

// awaitBackups waits until count verified backups match. They need not exist at the same time.
func awaitBackups(t *testing.T, config string, count int, match func(listedBackup) bool) (last listedBackup) {
	t.Helper()
	seen := map[string]bool{}
	harness.Await(t, harness.StartWithin, "backups", func() error {
		rows := listBackups(t, config)
		for _, b := range rows {
			if b.verified && match(b) {
				seen[b.name], last = true, b
			}
		}
		if len(seen) < count {
			return fmt.Errorf("%d of %d were seen; the place holds %v", len(seen), count, rows)
		}
		return nil
	})
	return last
}

const grant = `access: {grants: [{match: "spiffe://cluster-test/member/*", scopes: ["job/*"]}]}` + "\n"

// runOnce reports whether a job that runs once has done its work.
func runOnce(t *testing.T, c *harness.Cluster) bool {
	t.Helper()
	dir := t.TempDir()
	cert, key, done := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "done")
	pair, err := c.Authority.IssueMember("member-1")
	must(t, err)
	must(t, pair.Save(cert, key))
	text, code := harness.Output(t, commandWithin, "omnirelay", "run", "--cluster", c.ManifestPath(), "--cert", cert, "--key", key,
		"--scope", "job/migrate", "--once", "v1", "--", "touch", done)
	if code != 0 {
		t.Fatalf("omnirelay run: exit %d\n%s", code, text)
	}
	_, err = os.Stat(done)
	return err == nil
}

func loseAllData(t *testing.T, c *harness.Cluster) (configs []string) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		must(t, os.RemoveAll(n.DataDir))
		configs = append(configs, n.Config)
	}
	return configs
}

func startNodes(c *harness.Cluster) harness.Leaders {
	for _, n := range c.Nodes {
		n.Start()
	}
	return c.AwaitSettled(harness.StartWithin)
}

// A cluster loses every data directory, and is started empty for more backups than it keeps. Its predecessor's backups remain,
// and one of them brings the data back.
func TestScheduledBackupsOutliveARebuiltCluster(t *testing.T) {
	for name, place := range map[string]func(*testing.T) string{
		"directory": func(t *testing.T) string { return fmt.Sprintf("directory: %q", t.TempDir()) },
		"bucket": func(t *testing.T) string {
			server := startServer(t, storeserver.S3, t.TempDir())
			return server.Settings(server.Address())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Settings: settings + grant + "backup: {interval: 1s, keep: 2, " + place(t) + "}\n"})
			config, fences := c.Nodes[0].Config, map[string]uint64{}
			leaderd(t, "config", "check", config)
			if !runOnce(t, c) {
				t.Fatal("the job did not run")
			}
			trail := c.AwaitTrail(harness.StartWithin)
			full := awaitBackups(t, config, 3, func(b listedBackup) bool { return b.jobs == "1" })
			grown(t, fences, c.AwaitSettled(harness.StartWithin))

			configs := loseAllData(t, c)
			before := listBackups(t, config)
			for _, n := range c.Nodes {
				n.Start()
			}
			awaitNotReady(t, c.Nodes, "holds backups of cluster")
			loseAllData(t, c)
			leaderd(t, append([]string{"restore", "--empty"}, each("--config", configs)...)...)
			grown(t, fences, startNodes(c))
			first := awaitBackups(t, config, 1, func(b listedBackup) bool { return !slices.Contains(before, b) && b.jobs == "0" })
			awaitBackups(t, config, 4, func(b listedBackup) bool { return b.series == first.series })
			loseAllData(t, c)
			after := listBackups(t, config)
			if slices.Contains(after, first) || slices.ContainsFunc(before, func(b listedBackup) bool { return !slices.Contains(after, b) }) {
				t.Fatalf("the rebuilt cluster must prune only its own backups; it found %v, and left %v", before, after)
			}

			if text, code := harness.Output(t, commandWithin, "leaderd", "restore", "--config", config); code != 64 || !strings.Contains(text, before[0].name) {
				t.Errorf("without a name, restore must list the backups and fail; exit %d\n%s", code, text)
			}
			refusedBy(t, "use --name", "restore", "--config", config, full.name)
			full = before[slices.IndexFunc(before, func(b listedBackup) bool { return b.jobs == "1" })]
			leaderd(t, append(append([]string{"restore"}, each("--config", configs)...), "--name", full.name)...)
			grown(t, fences, startNodes(c))
			if runOnce(t, c) {
				t.Error("the completed job ran again")
			}
			now := c.AwaitTrail(harness.StartWithin)
			if must(t, now.Verify()); now[0].Hash != trail[0].Hash {
				t.Error("the audit trail is not that of the first cluster")
			}
			awaitBackups(t, config, 1, func(b listedBackup) bool { return b.jobs == "1" && b.series != full.series })
		})
	}
}

func TestScheduledBackupsOfExternalStores(t *testing.T) {
	for _, store := range harness.ExternalStores {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Store: store, Settings: fmt.Sprintf("backup: {interval: 1s, keep: 1, directory: %q}\n", t.TempDir())})
			config := c.Nodes[0].Config
			first := awaitBackups(t, config, 1, func(listedBackup) bool { return true })
			harness.Await(t, harness.StartWithin, "pruning", func() error {
				if slices.Contains(listBackups(t, config), first) {
					return fmt.Errorf("%s is still there", first.name)
				}
				return nil
			})
		})
	}
}
