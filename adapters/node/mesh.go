package node

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// meshPeers are the members that gossip knows, for the API.
func (n *Node) meshPeers() (peers []*controlpb.Peer) {
	if n.gossip == nil {
		return nil
	}
	for _, p := range n.gossip.Peers() {
		if p.ID == n.config.NodeID {
			p.LastSeen = time.Now() // nobody tells it of itself
		}
		peers = append(peers, &controlpb.Peer{
			Id: p.ID, Status: p.Health.String(), Role: p.Profile.Role, ClusterId: p.Profile.ClusterId, Region: p.Profile.Region,
			MeshVersion: p.Profile.MeshVersion, Http3Support: p.Profile.Http3, Labels: p.Profile.Labels, Address: p.Address, LastSeen: timestamppb.New(p.LastSeen),
		})
	}
	return peers
}

// neighbours are the other nodes that serve: those of the configuration, as far as the
// registry does not know better, and those that it knows beside them.
func (n *Node) neighbours() (peers []config.Peer, registrar core.NodeID) {
	n.host.View(func(g *registry.Registry, s replica.Status) {
		registrar = s.Registrar
		peers = neighboursOf(n.config, g.Nodes(), g.RemovedNodes())
	})
	return peers, registrar
}

func neighboursOf(c *config.Config, nodes []registry.NodeInfo, removed []string) (peers []config.Peer) {
	told := append([]string{c.NodeID}, removed...) // of whom the configuration is not asked
	for _, i := range nodes {
		voter := i.Stage == registry.NodeVoter // others have not caught up yet, or go
		if voter && i.PeerAddress == "" {
			continue
		}
		if told = append(told, i.Name); voter && i.Name != c.NodeID {
			peers = append(peers, config.Peer{ID: i.Name, Address: i.PeerAddress, HTTP: i.HTTPAddress, GRPC: i.GRPCAddress})
		}
	}
	for _, p := range c.Peers {
		if !slices.Contains(told, p.ID) {
			peers = append(peers, p)
		}
	}
	return peers
}

// addresses are where members may go from this node.
func (n *Node) addresses() (grpc []string) {
	peers, _ := n.neighbours()
	for _, p := range peers {
		if p.GRPC != "" {
			grpc = append(grpc, p.GRPC)
		}
	}
	return grpc
}

// hint names a node that is likelier to help: the registrar, or the next one.
func (n *Node) hint() map[string]string {
	peers, registrar := n.neighbours()
	if len(peers) == 0 {
		return nil
	}
	best := peers[0]
	for _, p := range peers {
		if p.Replica() == registrar {
			best = p
		}
	}
	hint := map[string]string{"node": best.ID}
	if best.GRPC != "" {
		hint["grpc"] = best.GRPC
	}
	if best.HTTP != "" {
		hint["http"] = best.HTTP
	}
	return hint
}
