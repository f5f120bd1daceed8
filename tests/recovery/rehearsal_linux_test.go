//go:build setup

package recovery_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const backupPage = "../../docs/operate/backup.md"

// rehearsal runs the blocks of the manual in a directory of its own.
type rehearsal struct {
	*testing.T
	dir string
}

// newRehearsal does the steps 1 and 2, with free ports.
func newRehearsal(t *testing.T, backup string) rehearsal {
	r := rehearsal{t, t.TempDir()}
	free, err := localcluster.FreeListeners(1)
	must(t, err)
	r.run(fmt.Sprintf("cp %q registry.backup\n%s", backup, r.step("omnirelay init drill")))
	r.run(fmt.Sprintf("sed -i 's/127.0.0.1:8411/%s/g; s/127.0.0.1:8412/%s/g; s/127.0.0.1:8413/%s/g' drill-1.yaml cluster.json", free[0].HTTP, free[0].GRPC, free[0].Peer))
	return r
}

func (r rehearsal) step(text string) string {
	return strings.ReplaceAll(harness.PrintedWith(r, backupPage, "sh", text), "production", clusterID)
}

func (r rehearsal) shell(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir, cmd.Env = r.dir, append(os.Environ(), "PATH="+filepath.Dir(harness.Omnirelay().Path)+":"+os.Getenv("PATH"))
	return cmd
}

func (r rehearsal) run(script string) {
	r.Helper()
	if out, err := r.shell(script).CombinedOutput(); err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// await repeats a script until it succeeds, and prints all of the texts.
func (r rehearsal) await(script string, texts ...string) {
	r.Helper()
	harness.Await(r, harness.StartWithin, script, func() error {
		out, err := r.shell(script).CombinedOutput()
		for _, text := range texts {
			if err != nil || !strings.Contains(string(out), text) {
				return fmt.Errorf("want %q; got the error %w and\n%s", text, err, out)
			}
		}
		return nil
	})
}

// restoreAndServe does the steps 3 and 4. The node ends with the test.
func (r rehearsal) restoreAndServe() {
	r.Helper()
	r.run(r.step("--from-cluster"))
	harness.Start(r, r.shell("exec "+strings.TrimSuffix(r.step("leaderd serve"), "&\n")))
}

func TestTheRehearsalOfTheManualLeavesProductionAlone(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	c := harness.New(t, harness.Options{Settings: settings + grant + fmt.Sprintf("backup: {interval: 1s, directory: %q}\n", backups)})
	if !runOnce(t, c) {
		t.Fatal("the job did not run")
	}
	backup := filepath.Join(backups, awaitBackups(t, c.Nodes[0].Config, 3, func(b listedBackup) bool { return b.jobs == "1" }).name)

	r := newRehearsal(t, backup)
	drill := filepath.Join(r.dir, "drill-1.yaml")
	refusedBy(t, "add --from-cluster "+clusterID, "restore", "--config", drill, backup)
	refusedBy(t, "--from-cluster is staging", "restore", "--config", drill, "--from-cluster", "staging", backup)
	if text, code := harness.Output(t, commandWithin, "leaderd", "restore", "--config", c.Nodes[0].Config, "--from-cluster", clusterID, backup); code != 64 {
		t.Errorf("--from-cluster must refuse production's configuration; exit %d\n%s", code, text)
	}
	r.restoreAndServe()
	r.await(r.step("omnirelay jobs list"), "job/migrate", "succeeded", "none is altered or missing")
	r.await("omnirelay status --cluster cluster.json || true", "backups: not configured")

	// Even with one of production's nodes among its peers, a rehearsal does not get through.
	victim, wrong := c.Nodes[2], newRehearsal(t, backup)
	wrong.run(fmt.Sprintf(`echo '      - {id: %s, address: "%s"}' >>drill-1.yaml`, victim.ID, victim.Peer))
	wrong.restoreAndServe()
	wrong.await("grep 'connection to peer failed' drill.log", "certificate")
	if c.AwaitSettled(harness.StartWithin); !victim.Running() {
		t.Error("the production node has halted")
	}
}
