package main

import (
	"cmp"
	"errors"
	"slices"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim"
)

// loadSettings reads a leaderd configuration as leaderd does, except that the settings which only identify one node
// may be missing. It opens none of the files that the configuration names.
func loadSettings(path string, environ []string) (*config.Config, error) {
	c, err := config.Load(path, environ)
	if _, invalid := errors.AsType[config.Problems](err); !invalid {
		return c, err
	}
	node := "simulated"
	if len(c.Peers) > 0 {
		node = cmp.Or(c.Peers[0].ID, node)
	}
	environ = slices.Clone(environ)
	for _, s := range []struct{ variable, value, standIn string }{
		{"MESH_LEADERSHIP__NODEID", c.NodeID, node},
		{"MESH_LEADERSHIP__CLUSTERID", c.ClusterID, "simulated"},
		{"MESH_LEADERSHIP__DATADIR", c.DataDir, "unused"},
		{"MESH_LEADERSHIP__TLS__CERT", c.TLS.Cert, "unused"},
		{"MESH_LEADERSHIP__TLS__KEY", c.TLS.Key, "unused"},
		{"MESH_LEADERSHIP__TLS__CA", c.TLS.CA, "unused"},
		{"MESH_LEADERSHIP__LISTENERS__HTTP", c.Listeners.HTTP, "127.0.0.1:0"},
		{"MESH_LEADERSHIP__LISTENERS__GRPC", c.Listeners.GRPC, "127.0.0.1:0"},
		{"MESH_LEADERSHIP__LISTENERS__PEER", c.Listeners.Peer, "127.0.0.1:0"},
	} {
		if s.value == "" {
			environ = append(environ, s.variable+"="+s.standIn)
		}
	}
	return config.Load(path, environ)
}

// deploymentOf returns what a configuration says of a deployment, which excludes its zones, network and disks.
func deploymentOf(c *config.Config) sim.Deployment {
	declared := c.DeclaredScopes()
	d := sim.Deployment{
		Nodes: len(c.Peers), Members: max(len(c.Peers), 3), Scopes: max(len(declared), 1), Log: sim.LogRaft,
		TCP: true, IgnoreExits: !c.WitnessedExits, // members of the SDK use HTTP/2
		LeaseDuration: c.LeaseDuration, RenewalLeadTime: c.RenewalLeadTime, ElectionBackoff: c.ElectionBackoff,
		ElectionTimeout: c.ElectionTimeout, HeartbeatInterval: c.HeartbeatInterval, MaxElectionWindow: c.MaxElectionWindow,
		MinHeartbeatInterval: c.MinHeartbeatInterval,
		ClockDrift:           c.ClockDrift, SnapshotEntries: c.SnapshotEntries,
	}
	if c.Registry.External() {
		d.Log = sim.LogCAS
	}
	for _, s := range declared {
		if s.Failover == logpb.ScopeSpec_FAILOVER_FAST {
			d.FastScopes++
		}
	}
	return d
}
