package devcluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/network/gossip"
)

// The nodes of leaderd dev gossip with each other, under one key file, each on a port of
// its own.
func TestDevNodesGossip(t *testing.T) {
	cluster, err := newDevCluster(&Options{Nodes: 3, Dir: t.TempDir(), BasePort: 7400}, devStore{})
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for i := range cluster.Nodes {
		want = append(want, fmt.Sprintf("127.0.0.1:%d", 7400+10*(i+1)+4))
	}
	for i, n := range cluster.Nodes {
		c, err := config.Load(n.Config, nil)
		if err != nil {
			t.Fatal(err)
		}
		if g := c.Gossip; !g.Enabled || g.Listen != want[i] || !slices.Equal(g.Seeds, want) || g.Plaintext {
			t.Errorf("%s: %+v", n.ID, g)
		}
		if keys, err := gossip.ReadKeys(c.Gossip.KeyFile); err != nil || len(keys) != 1 {
			t.Errorf("%s: keys %v, %v", n.ID, keys, err)
		}
	}
}
