package gossip

import (
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/core"
)

// Settings are what stands under mesh.gossip. adapters/config reads them and holds them to their tags.
type Settings struct {
	Enabled   bool     `yaml:"enabled"`
	Listen    string   `yaml:"listen" is:"listener" need:"use host:port, such as 127.0.0.1:7414"` // of packets (UDP) and full exchanges (TCP)
	Advertise string   `yaml:"advertise" is:"address"`                                            // where the others reach it; empty: where it listens
	Seeds     []string `yaml:"seeds" is:"address"`                                                // members to join; this one may be among them
	KeyFile   string   `yaml:"keyFile" file:"yes"`                                                // empty: nothing is encrypted
	Plaintext bool     `yaml:"plaintext"`                                                         // lets a configuration do without KeyFile, on loopback

	Interval      time.Duration `yaml:"interval" in:"10ms to 1m"`      // between two rounds of gossip
	Fanout        int           `yaml:"fanout" in:"1 to 16"`           // members told in one round
	ProbeInterval time.Duration `yaml:"probeInterval" in:"10ms to 1m"` // between two probes, of one member after the other
	ProbeTimeout  time.Duration `yaml:"probeTimeout"`                  // until others are asked to probe
	Suspicion     int           `yaml:"suspicion" in:"1 to 32"`        // a suspect is dead after this x log10(members) x ProbeInterval, at least
	WatchPeriod   time.Duration `yaml:"watchPeriod" in:"10ms to 1m"`   // between two probes of each member that Options.Watch names
	WatchMisses   int           `yaml:"watchMisses" in:"1 to 100"`     // probes in a row without an answer that make it suspect

	// What this node says of itself, beside nodeId, clusterId and http3.
	Role        string            `yaml:"role" is:"role"`
	Region      string            `yaml:"region" is:"region"`
	MeshVersion string            `yaml:"meshVersion" is:"version"`
	Labels      map[string]string `yaml:"labels"`
	// The versions that this mesh works with, both included. Empty: no bound.
	MinMeshVersion string `yaml:"minMeshVersion" is:"version"`
	MaxMeshVersion string `yaml:"maxMeshVersion" is:"version"`
}

// DefaultSettings are those in force where nothing is written.
func DefaultSettings() Settings {
	return Settings{Interval: 100 * time.Millisecond, Fanout: 3, ProbeInterval: time.Second, ProbeTimeout: 500 * time.Millisecond,
		Suspicion: 4, WatchPeriod: 100 * time.Millisecond, WatchMisses: 3, Role: "node", MeshVersion: "1.0.0"}
}

// Options settle one member's gossip.
type Options struct {
	Settings
	Name             string // the member id
	ClusterID        string
	HTTP3            bool          // its public listeners speak HTTP/3
	PushPullInterval time.Duration // between two full exchanges; 0: 15 s

	// Watch names the members to be probed closely. It is asked twice a second.
	Watch func() []string
	// Deliver takes news, from one goroutine. false: it cannot take any now, and is asked
	// again a little later.
	Deliver func(core.GossipNews) bool
	Logger  *slog.Logger
}
