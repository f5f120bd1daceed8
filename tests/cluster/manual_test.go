//go:build setup

package cluster_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// TestTheStoryOfTheManual: what docs/build/members.md begins with opens a session, leads, sees
// itself lead, and gives up, with nothing but curl and jq.
func TestTheStoryOfTheManual(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t)
	cmd := exec.CommandContext(t.Context(), "bash", "-c", harness.Printed(t, "../../docs/build/members.md", "sh"))
	cmd.Env = append(os.Environ(), "OMNIRELAY_CLUSTER="+dev.Manifest)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
