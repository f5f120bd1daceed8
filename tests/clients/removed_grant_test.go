//go:build setup

package clients_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Each program holds the lock "lock" and runs the job "removed" inside the job "kept", which then works for longer than its lease.
const (
	pythonWithTwoJobs = `
import leadership
def removed(lease):
    print("running", flush=True)
    lease.sleep(100)
def kept(lease):
    try:
        with leadership.lead("lock", ttl=10) as lock:
            try:
                leadership.once("removed", "k", removed, ttl=10)
            finally:
                print("held" if lock.sleep(100) else "unlocked", flush=True)
    except leadership.LeaseEnded:
        print("stopped", flush=True)
    lease.sleep(10)
leadership.once("kept", "k", kept, ttl=10)
print("succeeded")
`
	nodeWithTwoJobs = `
import { lead, once } from './package/dist/esm/index.js'
const options = { ttl: 10_000 }
await once('kept', 'k', async kept => {
  await lead('lock', lock => once('removed', 'k', removed => { console.log('running'); return removed.sleep(100_000) }, options)
    .finally(async () => console.log(await lock.sleep(100_000) ? 'held' : 'unlocked')), options)
    .catch(error => console.log(error.name === 'LeaseEnded' ? 'stopped' : error))
  await kept.sleep(10_000)
}, options)
console.log('succeeded')
`
)

func TestARemovedGrantStopsOnlyItsOwnJob(t *testing.T) {
	t.Parallel()
	for name, cmd := range map[string]*exec.Cmd{"Python": pythonProgram(t, pythonWithTwoJobs), "Node.js": nodePackageProgram(t, nodeWithTwoJobs)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Nodes: 1, Settings: strings.Replace(grants, `["*"]`, "[kept, lock, removed]", 1)})
			dir := (&worker{t: t, id: "billing"}).writeCluster(c, func(address string) string { return address })
			cmd.Env, cmd.Stderr = append(cmd.Env, client.ClusterVariable+"="+filepath.Join(dir, client.ClusterFile)), t.Output()
			output, err := cmd.StdoutPipe()
			must(t, err)
			must(t, cmd.Start())
			var said []string
			for lines, n := bufio.NewScanner(output), c.Nodes[0]; lines.Scan(); {
				if said = append(said, lines.Text()); len(said) == 1 {
					must(t, os.Rename(n.Rewrite("kept, lock, removed", "kept"), n.Config))
					n.Signal(syscall.SIGHUP)
				}
			}
			if err := cmd.Wait(); err != nil || strings.Join(said, " ") != "running unlocked stopped succeeded" {
				t.Errorf("it printed %q: %v", said, err)
			}
		})
	}
}
