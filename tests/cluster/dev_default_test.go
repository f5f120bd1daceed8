package cluster_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestDevRemovesItsDefaultFile: leaderd dev replaces the default cluster file of a killed one, and removes its own.
func TestDevRemovesItsDefaultFile(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	killed := harness.StartDevOf(t, home)
	killed.Kill()
	awaitNodesGone(t, killed)
	dev := harness.StartDevOf(t, home)
	path := filepath.Join(home, ".config", "omnirelay", client.ClusterFile)
	if runtime.GOOS == "darwin" {
		path = filepath.Join(home, "Library", "Application Support", "omnirelay", client.ClusterFile)
	}
	if file, err := client.ReadCluster(path); err != nil || !harness.Running(file.Nodes[0].PID) {
		t.Fatalf("the default file describes %+v, %v", file, err)
	}
	dev.Stop()
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("after the stop, %s: %v", path, err)
	}
}
