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
	j.refuseIf(len(g.Seeds) > 32, "seeds", "%d seeds; at most 32 are right, 3 for most", len(g.Seeds))
	if !j.found.concern(gossipKey + ".probeInterval") {
		j.check("probeTimeout", within(g.ProbeTimeout, 10*time.Millisecond, g.ProbeInterval-time.Millisecond))
	}
	j.check("labels", g.CheckProfileSize(c.ClusterID, c.Listeners.HTTP3))

	other := c.Listeners.first(g.Listen)
	j.refuseIf(other != "", "listen", sharedPort, clip(g.Listen), rootKey+"."+other)
	at, _ := netip.ParseAddrPort(g.Listen)
	everywhere := strings.HasPrefix(g.Listen, ":") || at.Addr().IsUnspecified()
	j.refuseIf(everywhere && g.Advertise == "", "advertise", "is missing; write host:port at which the others reach this node: it listens on every address")

	// Only processes of one machine may gossip in the open.
	j.refuseIf(!g.Plaintext && g.KeyFile == "", "keyFile", "is missing; name the file that omnirelay keys gossip new made, the same keys on every node")
	j.refuseIf(g.Plaintext && g.KeyFile != "", "plaintext", "is true, but there is a keyFile; keep one of them")
	j.refuseIf(g.Plaintext && !at.Addr().IsLoopback(), "plaintext", "is true, but %q is no loopback address; name a keyFile: elsewhere gossip is encrypted", clip(g.Listen))
}
