package node

import (
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/gossip"
)

// leaveWithin bounds the farewell of a node that ends.
const leaveWithin = time.Second

// gossipOptions turns the settings into options of the adapter.
func (n *Node) gossipOptions() gossip.Options {
	c := n.config
	w := fastWatch{view: n.host.View}
	return gossip.Options{
		Settings: c.Gossip, Name: c.NodeID, ClusterID: c.ClusterID, HTTP3: c.Listeners.HTTP3,
		Watch: w.members, Deliver: n.host.Gossip, Logger: n.logger,
	}
}

// leaveGossip says farewell. The member has given up all that it led.
func (n *Node) leaveGossip() {
	if n.gossip == nil {
		return
	}
	if err := n.gossip.Leave(leaveWithin); err != nil {
		n.logger.Info("could not send the gossip shutdown notice; other members may take longer to notice", "error", err)
	}
}

// gossipStats are the figures of gossip, all 0 without it.
func (n *Node) gossipStats() gossip.Stats {
	if n.gossip == nil {
		return gossip.Stats{}
	}
	return n.gossip.Stats()
}

// fastWatch finds the members that lead or stand for a scope that fails over on
// suspicion. It looks again only when the registry has changed.
type fastWatch struct {
	view     func(f func(g *registry.Registry, s replica.Status))
	looked   bool
	revision uint64
	found    []string
}

func (w *fastWatch) members() []string {
	w.view(func(g *registry.Registry, _ replica.Status) {
		if !w.looked || g.Revision() != w.revision {
			w.looked, w.revision, w.found = true, g.Revision(), g.FastMembers()
		}
	})
	return w.found
}
