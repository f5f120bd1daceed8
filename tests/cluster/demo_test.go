//go:build setup

package cluster_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The demo runs on the files of the guide's omnirelay init command. Only their addresses and paths are replaced.
func TestTheDemoRunsOnAClusterFromInit(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", d.dir, "../../examples/coordinator/...").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	d.run(command(t, contents(t, "docs/build/shards.md"), "./omnirelay init "))
	for _, name := range []string{"cluster.json", "orders-coordinator.json", "orders-worker.json", "orders-client.json"} {
		write(t, filepath.Join(d.dir, name), d.local(0, d.read(name)))
	}
	for i := range 3 {
		d.start(i, d.read(fmt.Sprintf("leaderd-%d.yaml", i)), nil)
	}
	d.awaitHealth()
	if out := d.run("./demo -from ."); !strings.Contains(out, "stale leader") {
		t.Errorf("the demo shows no refusal:\n%s", out)
	}
	d.run("export OMNIRELAY_CLUSTER=cluster.json\n" + command(t, contents(t, "docs/build/shards.md"), "./omnirelay mesh scopes retire "))
	d.awaitHealth()
}
