//go:build compat

package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/localcluster"
)

// TestNodePackageOnReleasedNodes checks that today's Node.js package falls back to the calls that a release has.
func TestNodePackageOnReleasedNodes(t *testing.T) {
	eachReleaseWithJobs(t, func(t *testing.T, r *source) {
		dir := t.TempDir()
		build := exec.Command("sh", "-c", `ci/clients-node build "$0" && tar -C "$0" -xzf "$0"/*.tgz`, dir)
		build.Dir = today.dir
		if output, err := build.CombinedOutput(); err != nil {
			t.Fatalf("building the package: %v\n%s", err, output)
		}
		c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
		c.start(r)
		c.awaitProtocol(c.Nodes[0], protocolOf(t, r))
		cmd := exec.Command("node", filepath.Join(today.dir, "tests/compat/testdata/nodepackage.mjs"), dir+"/package/dist/esm/index.js")
		cmd.Env = append(os.Environ(), client.ClusterVariable+"="+c.local.Path(), "OMNIRELAY_WITNESS="+client.NoWitness)
		if process := c.startCall(cmd); process.awaitExit() != 0 {
			t.Fatal(process.said())
		}
	})
}
