package cluster_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// TestBadDataIsRefused gives a node data that is damaged or not its own: it refuses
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

	refusesToServe(t, "a flipped byte", serving(spoiled(t, n, "log/audit", flipByte)), "audit", "the checksum does not match", "omnirelay mesh nodes replace")
	refusesToServe(t, "a file cut short", serving(spoiled(t, n, "log/audit", cut)), "audit", "truncated", "omnirelay mesh nodes replace")
	refusesToServe(t, "a file of text", serving(spoiled(t, n, "log/state", writeText)), "state", "omnirelay mesh nodes replace")
	refusesToServe(t, "the log gone", serving(spoiled(t, n, "log", os.RemoveAll)), "missing, although the directory has been used", "omnirelay mesh nodes replace")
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

// flipByte changes one byte of the name of a shard.
func flipByte(path string) error {
	data, err := os.ReadFile(path)
	at := bytes.Index(data, []byte("shard/mesh.demo/"))
	if at < 0 {
		return errors.Join(err, errors.New("no shard is named"))
	}
	data[at+7] ^= 1
	return os.WriteFile(path, data, 0o600)
}

func cut(path string) error { return os.Truncate(path, 1000) }

func writeText(path string) error { return os.WriteFile(path, []byte("nodes:\n- a\n"), 0o600) }
