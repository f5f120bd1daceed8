package cluster_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/lifeline"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Linux also kills the nodes of a dead parent by a signal, so this test closes only the pipe.
func TestANodeExitsWhenItsParentsPipeCloses(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t, "--nodes", "1")
	node := firstDevNode(t, dev)
	dev.Stop()
	cmd := exec.Command(dev.Program(), "serve", "--config", node.Config)
	if err := lifeline.Attach(cmd); err != nil {
		t.Fatal(err)
	}
	cmd.Stdin = nil // Attach does not return its end of the pipe
	pipe, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := harness.Start(t, cmd)
	harness.Await(t, harness.StartWithin, "the node to answer", func() error { _, err := dev.Cluster.Nodes[0].Leaders(); return err })

	base := netip.MustParseAddrPort(node.GRPC).Port() - 12
	out, code := harness.Output(t, 10*time.Second, "leaderd", "dev", "--nodes", "1", "--dir", filepath.Dir(dev.Manifest), "--base-port", fmt.Sprint(base))
	if code == 0 || strings.Contains(out, "ready;") {
		t.Errorf("a start beside the surviving node ended with code %d: %s", code, out)
	}

	_ = pipe.Close()
	if _, err := p.AwaitExit(5 * time.Second); err != nil {
		t.Error(err)
	}
}

func firstDevNode(t *testing.T, dev *harness.Dev) client.ClusterNode {
	t.Helper()
	file, err := client.ReadCluster(dev.Manifest)
	if err != nil {
		t.Fatal(err)
	}
	return file.Nodes[0]
}

func TestClosingTheTerminalStopsDevInOrder(t *testing.T) {
	t.Parallel()
	if signal.Ignored(syscall.SIGHUP) { // under nohup; children inherit that, but not a handler
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	dev := harness.StartDev(t, "--nodes", "1")
	if code := dev.StopBy(syscall.SIGHUP); code != 0 || len(dev.Left()) > 0 {
		t.Errorf("leaderd dev ended with code %d, and left %v:\n%s", code, dev.Left(), dev.Output())
	}
}
