//go:build setup

package cluster_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The first example of docs/build/members.md opens a session, leads, sees itself lead, and resigns, with only curl and jq.
func TestTheStoryOfTheManual(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t)
	cmd := exec.CommandContext(t.Context(), "bash", "../../examples/shell/session.sh")
	cmd.Env = append(os.Environ(), "OMNIRELAY_CLUSTER="+dev.Manifest)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
