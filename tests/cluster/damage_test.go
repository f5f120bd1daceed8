package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// commitWithout kills one node and declares a scope, which both other nodes must then acknowledge.
func commitWithout(t *testing.T, c *harness.Cluster, down *harness.Node, scope string) {
	t.Helper()
	down.Kill()
	harness.Await(t, 15*time.Second, "the declaration of "+scope, func() error {
		answer, err := c.Others(down)[0].Change("/control/scopes/declare", map[string]any{"scopes": []any{map[string]any{"id": scope}}})
		if err == nil && answer.Status != 200 {
			err = fmt.Errorf("status %d: %s", answer.Status, answer.Body)
		}
		return err
	})
}

// flipBit changes one bit of the last occurrence of text in a node's write-ahead log.
func flipBit(t *testing.T, n *harness.Node, text string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(n.DataDir, "*", "wal-*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range slices.Backward(segments) {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.LastIndex(data, []byte(text)); at >= 0 {
			data[at] ^= 1
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%q is in none of %v", text, segments)
}

// TestAFlippedBitHealsByItself damages an entry that only two nodes hold, and starts the damaged
// node with the one that lacks the entry.
func TestAFlippedBitHealsByItself(t *testing.T) {
	t.Parallel()
	const scope = "pay/run"
	c := harness.New(t, harness.Options{})
	whole, damaged, behind := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.AwaitVoters(10*time.Second, whole.ID, damaged.ID, behind.ID)
	commitWithout(t, c, behind, scope)
	killAll(c)
	flipBit(t, damaged, scope)

	size := damaged.LogSize()
	damaged.Start()
	behind.Start()
	abstains := func() error {
		answer, err := damaged.Get("/readyz")
		if err == nil && !strings.Contains(string(answer.Body), "does not vote until the registrar has refilled") {
			err = fmt.Errorf("it answers %s", answer.Body)
		}
		return err
	}
	harness.Await(t, 15*time.Second, "the damage in /readyz", abstains)
	damaged.Kill()
	damaged.Start()
	harness.Await(t, 15*time.Second, "the damage in /readyz after a restart", abstains)

	whole.Start()
	harness.Await(t, 20*time.Second, "the repair", damaged.Ready)
	harness.Await(t, 5*time.Second, "log lines about the damage and the repair", func() error {
		if !damaged.LoggedSince(size, "the log is damaged") || !damaged.LoggedSince(size, "the damaged log is repaired") {
			return errors.New(damaged.LogTail(10))
		}
		return nil
	})
	commitWithout(t, c, whole, "pay/next") // the repaired node is part of a majority again
	harness.Await(t, 5*time.Second, "the acknowledged scope", func() error {
		answer, err := damaged.Get("/control/scopes")
		if err == nil && !bytes.Contains(answer.Body, []byte(scope)) {
			err = fmt.Errorf("status %d without %s", answer.Status, scope)
		}
		return err
	})
}

// TestAVerdictSurvivesARestart restores one data directory from an older copy. The node halts, and
// stays halted when the node that proved the rollback is gone.
func TestAVerdictSurvivesARestart(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	witness, restored, behind := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	older := t.TempDir()
	restored.Kill()
	if err := os.CopyFS(older, os.DirFS(restored.DataDir)); err != nil {
		t.Fatal(err)
	}
	behind.Kill()
	restored.Start()
	harness.Await(t, 15*time.Second, restored.ID+" as registrar", func() error {
		if restored.IsRegistrar() {
			return nil
		}
		_, err := witness.Change("/control/registrar/move", map[string]any{"to": restored.ID})
		return errors.Join(errors.New("it is not the registrar yet"), err)
	})
	commitWithout(t, c, behind, "pay/run")
	killAll(c)
	if err := errors.Join(os.RemoveAll(restored.DataDir), os.CopyFS(restored.DataDir, os.DirFS(older))); err != nil {
		t.Fatal(err)
	}
	witness.Start() // only its disk remembers the later term

	halts := func(says string) {
		t.Helper()
		size := restored.LogSize()
		restored.Start()
		if code := restored.AwaitExit(15 * time.Second); code != exitRemoved {
			t.Fatalf("exit code %d, want %d", code, exitRemoved)
		}
		if !restored.LoggedSince(size, says) || restored.LoggedSince(size, "session opened") {
			t.Errorf("want %q and no session, got: %s", says, restored.LogTail(10))
		}
	}
	halts("its data directory was restored from an older copy")
	witness.Kill()
	behind.Start()
	halts("halted in an earlier run: this node has lost its log")
}
