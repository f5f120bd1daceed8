package cluster_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestAVoterWithoutItsDiskIsReplaced takes the data directory of a node away while the one
// that lags behind it is all there is beside it. Nothing may be led under a fence of before;
// the node says what to do, and that works.
func TestAVoterWithoutItsDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	wiped, behind, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	before := c.AwaitSettled(20 * time.Second)
	c.AwaitVoters(10*time.Second, wiped.ID, behind.ID, third.ID) // each has told what it understands
	behind.Kill()
	var latest harness.Leaders
	harness.Await(t, failoverWithin, "node-2 succeeded in all its scopes", func() (err error) {
		if latest, err = wiped.Leaders(); err != nil {
			return err
		}
		return succeededIn(latest, behind.ID, before)
	})
	wiped.Kill()
	third.Kill()
	if err := os.RemoveAll(wiped.DataDir); err != nil {
		t.Fatal(err)
	}

	size := wiped.LogSize()
	wiped.Start()
	behind.Start()
	if code := wiped.AwaitExit(15 * time.Second); code != exitRemoved {
		t.Errorf("%s ended with code %d, want %d", wiped.ID, code, exitRemoved)
	}
	if !wiped.LoggedSince(size, "omnirelay mesh nodes replace "+wiped.ID) {
		t.Errorf("%s does not say what to do: %s", wiped.ID, wiped.LogTail(5))
	}
	c.Leave(wiped)
	third.Start()
	now := c.AwaitSettled(20 * time.Second)
	for scope, token := range now.ByScope {
		if old := latest.ByScope[scope]; token.FenceToken < old.FenceToken || token.FenceToken == old.FenceToken && token.LeaderID != old.LeaderID {
			t.Errorf("%s is led by %s under fence %d, and was by %s under %d", scope, token.LeaderID, token.FenceToken, old.LeaderID, old.FenceToken)
		}
	}

	fourth := c.Join("node-4", behind)
	o := &operator{t, c}
	o.says("node-1 was removed", "mesh", "nodes", "replace", wiped.ID, "--by", fourth.ID, "--peer", fourth.Peer, "--http", fourth.HTTP, "--grpc", fourth.GRPC)
	c.AwaitVoters(15*time.Second, behind.ID, third.ID, fourth.ID)
	c.AwaitSettled(20 * time.Second)
}

// TestAClusterIsFoundedByAll starts two of three nodes: they say for whom they wait.
func TestAClusterIsFoundedByAll(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	for _, n := range c.Nodes {
		n.Kill()
		if err := os.RemoveAll(n.DataDir); err != nil {
			t.Fatal(err)
		}
	}
	size := c.Nodes[0].LogSize()
	c.Nodes[0].Start()
	c.Nodes[1].Start()
	harness.Await(t, 15*time.Second, "node-1 saying for whom it waits", func() error {
		answer, err := c.Nodes[0].Get("/readyz")
		switch {
		case err != nil:
			return err
		case !strings.Contains(string(answer.Body), "waiting for node-3") || !c.Nodes[0].LoggedSince(size, "waiting for node-3"):
			return fmt.Errorf("it answers %s", answer.Body)
		}
		return nil
	})
	c.Nodes[2].Start()
	c.AwaitSettled(harness.StartWithin)
}
