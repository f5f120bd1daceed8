package cluster_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestBadDataIsRefused gives a node data that is beyond repair or not its own: it refuses
// to serve and says what to do, and the cluster goes on without it.
func TestBadDataIsRefused(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	n, other := c.Nodes[0], c.Nodes[1]
	before := c.AwaitSettled(20 * time.Second)
	n.Terminate()
	if code := n.AwaitExit(15 * time.Second); code != 0 {
		t.Fatalf("%s ended with code %d", n.ID, code)
	}
	serving := func(dir string) string { return n.Rewrite(n.DataDir, dir) }

	needsOperator(t, serving(spoiled(t, n, "log", overwriteStates)), "the log is damaged: state")
	needsOperator(t, serving(spoiled(t, n, "log", os.RemoveAll)), "missing, although the directory has been used")
	refusesToServe(t, "the data of another node", n.Rewrite("dataDir: \""+n.DataDir, "dataDir: \""+copied(t, n), "nodeId: "+n.ID, "nodeId: "+other.ID), "node")
	refusesToServe(t, "the data of another cluster", n.Rewrite(n.DataDir, copied(t, n), "clusterId: ", "clusterId: other-"), "cluster")
	refusesToServe(t, "a file for a directory", serving(spoiledPath(t, n)), "dataDir", "not a directory")

	if err := succeeded(c.Others(n), n.ID, before); err != nil {
		t.Errorf("the others: %v", err)
	}
	n.Start()
	c.AwaitSettled(20 * time.Second)
	verifyAudit(t, c)
}

// needsOperator checks that leaderd exits with code 3 and names the cause and the remedy.
func needsOperator(t *testing.T, config, cause string) {
	t.Helper()
	out, code := harness.Output(t, 10*time.Second, "leaderd", "serve", "--config", config)
	if code != 3 || !strings.Contains(out, cause) || !strings.Contains(out, "omnirelay mesh nodes replace") {
		t.Errorf("code %d: %s; want code 3, %q and the remedy", code, out, cause)
	}
}

// copied is a copy of the node's data directory, without its lock.
func copied(t *testing.T, n *harness.Node) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(dir, os.DirFS(n.DataDir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// spoiled is a copy of the node's data directory whose log was spoiled.
func spoiled(t *testing.T, n *harness.Node, name string, spoil func(path string) error) string {
	t.Helper()
	dir := copied(t, n)
	if err := spoil(filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func spoiledPath(t *testing.T, n *harness.Node) string {
	t.Helper()
	return filepath.Join(copied(t, n), "lock")
}

// overwriteStates replaces both copies of the state in a log directory with text.
func overwriteStates(dir string) error {
	text := []byte("nodes:\n- a\n")
	return errors.Join(os.WriteFile(filepath.Join(dir, "state"), text, 0o600), os.WriteFile(filepath.Join(dir, "state.copy"), text, 0o600))
}
