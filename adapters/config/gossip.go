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

// Gossip is what stands under mesh.gossip. Nothing of it needs to be there: without the
// block a node does not gossip.
type Gossip struct {
	Enabled   bool     `yaml:"enabled"`
	Listen    string   `yaml:"listen" is:"listener" need:"write host:port, like 127.0.0.1:7414"`
	Advertise string   `yaml:"advertise" is:"address"`
	Seeds     []string `yaml:"seeds" is:"address"`
	KeyFile   string   `yaml:"keyFile" file:"yes"` // without one only Plaintext, on loopback, lets a node gossip
	Plaintext bool     `yaml:"plaintext"`

	Interval      time.Duration `yaml:"interval" in:"10ms to 1m"`
	Fanout        int           `yaml:"fanout" in:"1 to 16"`
	ProbeInterval time.Duration `yaml:"probeInterval" in:"10ms to 1m"`
	ProbeTimeout  time.Duration `yaml:"probeTimeout"`
	Suspicion     int           `yaml:"suspicion" in:"1 to 32"`
	WatchPeriod   time.Duration `yaml:"watchPeriod" in:"10ms to 1m"`
	WatchMisses   int           `yaml:"watchMisses" in:"1 to 100"`

	// What this node says of itself, beside nodeId, clusterId and http3.
	Role           string            `yaml:"role" is:"role"`
	Region         string            `yaml:"region" is:"region"`
	MeshVersion    string            `yaml:"meshVersion" is:"version"`
	Labels         map[string]string `yaml:"labels"`
	MinMeshVersion string            `yaml:"minMeshVersion" is:"version"`
	MaxMeshVersion string            `yaml:"maxMeshVersion" is:"version"`
}

func (g *Gossip) judge(j judge, c *Config) {
	j.walk(reflect.ValueOf(*g), "")
	j.check("labels", core.CheckLabels("labels", g.Labels))
	j.refuseIf(len(g.Seeds) > 32, "seeds", "%d seeds; at most 32 are right, 3 for most", len(g.Seeds))
	if !j.found.concern(gossipKey + ".probeInterval") {
		j.check("probeTimeout", within(g.ProbeTimeout, 10*time.Millisecond, g.ProbeInterval-time.Millisecond))
	}
	size := g.profileBytes(c.ClusterID)
	j.refuseIf(size > 512, "labels", "with them this node says %d bytes of itself; at most 512 fit into a packet: shorten or drop labels", size)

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

// profileBytes is how long gossip's encoding of what this node says of itself is at most.
func (g *Gossip) profileBytes(clusterID string) int {
	const field = 3 // a key and a length
	size := 4*field + len(clusterID) + len(g.Role) + len(g.Region) + len(g.MeshVersion) + 2 + 9
	for name, value := range g.Labels {
		size += 3*field + len(name) + len(value)
	}
	return size
}
