package config

import (
	"net/netip"
	"reflect"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
)

// gossipKey is where the settings of gossip stand in the file.
const gossipKey = "mesh.gossip"

func (c *Config) judgeGossip(j judge) {
	g := &c.Gossip
	j.walk(reflect.ValueOf(*g), "")
	j.check("labels", core.CheckLabels("labels", g.Labels))
	j.refuseIf(len(g.Seeds) > 32, "seeds", "has %d seeds; the limit is 32, and 3 is usually enough", len(g.Seeds))
	if !j.found.concern(gossipKey + ".probeInterval") {
		j.check("probeTimeout", within(g.ProbeTimeout, 10*time.Millisecond, g.ProbeInterval-time.Millisecond))
	}
	j.check("labels", g.CheckProfileSize(c.ClusterID, c.Listeners.HTTP3))

	other := c.Listeners.first(g.Listen)
	j.refuseIf(other != "", "listen", sharedPort, clip(g.Listen), rootKey+"."+other)
	at, _ := netip.ParseAddrPort(g.Listen)
	everywhere := strings.HasPrefix(g.Listen, ":") || at.Addr().IsUnspecified()
	j.refuseIf(everywhere && g.Advertise == "", "advertise", "is missing; set it to the host:port at which other members reach this node, because the node listens on all addresses")

	// Only processes of one machine may gossip in the open.
	j.refuseIf(!g.Plaintext && g.KeyFile == "", "keyFile", "is missing; create a file with omnirelay keys gossip new, and use the same keys on every node")
	j.refuseIf(g.Plaintext && g.KeyFile != "", "plaintext", "is true, but keyFile is set; remove one of them")
	j.refuseIf(g.Plaintext && !at.Addr().IsLoopback(), "plaintext", "is true, but %q is not a loopback address; set keyFile instead, because gossip between machines must be encrypted", clip(g.Listen))
}
