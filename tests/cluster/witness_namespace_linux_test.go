//go:build setup

package cluster_test

import (
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestAWitnessWatchesProcessesOfOtherPIDNamespaces(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: jobGrants})
	w := startWitness(t, c)
	// Each is process 1 of its own namespace.
	w.leader("job/lives", neverExpires, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID})
	w.leader("job/killed", neverExpires, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}).Kill()
	awaitEnd(t, c.Nodes[0], "job/killed", core.ReasonExited)
	if all, err := c.Nodes[0].Leaders(); err != nil || all.ByScope["job/lives"].FenceToken == 0 {
		t.Errorf("the living process lost its scope: %v", err)
	}
}
