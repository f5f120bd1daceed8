//go:build unix

package logtest

import (
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// loseAndRepair makes the factory's first damage to entries below running replicas. An inspection must find it, and the
// registrar must repair it, so that a replica can start again.
func (c *cluster) loseAndRepair() {
	c.t.Helper()
	i := slices.IndexFunc(c.factory.Damages, func(d Damage) bool { return strings.Contains(d.Want, "entry") })
	if i < 0 {
		return
	}
	if err := c.factory.Damages[i].Do(c.t.Context(), c.site()); err != nil {
		c.t.Fatal(err)
	}
	var inspector store.Inspector
	inspect := func() store.Damage {
		inspector.Take(c.nodes[0].store.Do(c.t.Context(), inspector.Next()))
		return inspector.Damage()
	}
	poll.Until(c.t, "the damage to be found", func() bool { return inspect().Cause != "" })
	poll.Until(c.t, "the damage to be repaired", func() bool {
		for _, n := range c.nodes {
			n.host.RepairStore(inspector.Damage())
		}
		return inspect().Cause == ""
	})
	c.nodes[2].end()
	c.nodes[2].start()
	c.agree()
}

func (c *cluster) site() Site {
	return Site{Address: c.server.Address(), ClusterID: clusterID, Place: "replicas"}
}
