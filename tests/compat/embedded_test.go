//go:build compat

package compat_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestEmbeddedNodesUpgrade replaces the three processes of a program that calls node.Start, one at a time, with the
// same program built against the working tree. Each process calls Once for the same key when it starts.
func TestEmbeddedNodesUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, localcluster.Settings{Leadership: longLeases})
	for _, n := range c.Nodes {
		must(t, n.Node.Start(released.program(t, "app")))
	}
	for _, n := range c.Nodes {
		c.awaitEmbedded(n, 0)
	}
	before := c.awaitEmbeddedLeader(0)
	for _, n := range c.Nodes {
		c.stop(n)
		size := n.LogSize()
		must(t, n.Node.Start(today.program(t, "app")))
		c.awaitEmbedded(n, size)
	}
	c.awaitEmbeddedLeader(before)
	c.awaitProtocol(c.Nodes[0], protocolOf(t, today))
	wantValidTrail(t, c.AwaitTrail(patience))
	if runs := strings.Count(c.logs(), "ran here: true"); runs != 1 {
		t.Errorf("the key ran %d times", runs)
	}
}

// awaitEmbedded waits until Once has returned in the process whose log starts at the given size.
func (c *cluster) awaitEmbedded(n *harness.Node, size int64) {
	c.t.Helper()
	c.awaitReady(n)
	n.AwaitLogged(size, "ran here:")
}

// awaitEmbeddedLeader waits until a process runs the leader's function under a fencing token above the given one.
func (c *cluster) awaitEmbeddedLeader(above uint64) (fence uint64) {
	c.t.Helper()
	harness.Await(c.t, patience, "an embedded node leads", func() error {
		leaders, err := c.Nodes[0].Leaders()
		fence = leaders.ByScope["embedded/service"].FenceToken
		if err == nil && (fence <= above || !strings.Contains(c.logs(), fmt.Sprintln("leading", fence))) {
			err = fmt.Errorf("the fencing token is %d, want one above %d that a process has printed", fence, above)
		}
		return err
	})
	return fence
}

func (c *cluster) logs() string {
	var all []byte
	for _, n := range c.Nodes {
		all = append(all, readFile(c.t, n.Log)...)
	}
	return string(all)
}
