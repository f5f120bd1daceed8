//go:build setup

package cluster_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// The page's coordinator runs as printed on the files of omnirelay init --sharded.
func TestAScriptCoordinatesAClusterFromInit(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.run(command(t, contents(t, "docs/build/shards.md"), "./omnirelay init "))
	for _, name := range []string{"cluster.json", "orders-coordinator.json"} {
		write(t, filepath.Join(d.dir, name), d.local(0, d.read(name)))
	}
	for i := range 3 {
		d.start(i, d.read(fmt.Sprintf("leaderd-%d.yaml", i)), nil)
	}
	d.awaitHealth()
	d.run("./omnirelay mesh scopes declare shard/orders/0007 --cluster cluster.json")
	script := block(t, contents(t, "docs/build/coordinators.md"), "export OMNIRELAY_CLUSTER=")
	out := d.run("PATH=$PWD:$PATH; exec 2>&1\n" + script)
	if !strings.Contains(out, "1 of 1 assignment changed") || !strings.Contains(out, "is not met (absent: ") {
		t.Errorf("the script printed:\n%s", out)
	}
}
