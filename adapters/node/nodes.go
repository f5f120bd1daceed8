package node

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/peers"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

// followNodes lets the connections to other nodes follow the registry's table of them.
func (n *Node) followNodes(ctx context.Context) error {
	var seen []registry.NodeInfo
	removed := 0
	waits, notReady := map[core.NodeID]string{}, unreadiness{why: "starting"}
	look := time.NewTicker(time.Second) // what is waited for changes without an entry
	defer look.Stop()
	for {
		changed := n.host.NodesChanged()
		var nodes []registry.NodeInfo
		var gone []core.NodeID
		n.host.View(func(g *registry.Registry, _ replica.Status) {
			nodes = g.Nodes()
			for _, name := range g.RemovedNodes() {
				gone = append(gone, registry.NodeIDOf(name))
			}
		})
		if !slices.Equal(seen, nodes) || len(gone) != removed {
			seen, removed = nodes, len(gone)
			n.peers.SetNodes(peerNodes(nodes), gone)
			n.updateWitness()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-look.C:
			n.tellWaits(waits)
			n.tellNotReady(&notReady)
		}
	}
}

// unreadiness is what a node has logged about not being ready.
type unreadiness struct {
	why     string // empty: it is ready
	since   time.Time
	lasting bool // for longer than maxElectionWindow
}

// tellNotReady logs why this node is not ready, whenever the reason changes. Once the node has been ready, that is a
// warning, because every change of the registrar causes it briefly. It becomes an error after maxElectionWindow.
func (n *Node) tellNotReady(told *unreadiness) {
	now := unreadiness{since: told.since}
	var code log.DoubtCode
	n.host.View(func(_ *registry.Registry, s replica.Status) { now.why, code = s.NotReadyReason, s.NotReadyCode })
	if told.why == "" {
		now.since = time.Now()
	}
	now.lasting = n.wasReady && now.why != "" && time.Since(now.since) > n.active.Load().MaxElectionWindow
	const message = "not ready: clients must use other nodes"
	switch todo := hint("status") + " shows which nodes answer"; {
	case now.why == told.why && now.lasting == told.lasting, n.stopping.Err() != nil:
	case now.why == "":
		n.logger.Info("ready")
		n.wasReady = true
	case code == log.BootstrapHeld && now.why != uncheckedHold:
		n.logger.Error(message, "why", now.why, "todo", health.BootstrapSteps(n.config.Registry.Store))
	case now.lasting:
		n.logger.Error(message, "why", now.why, "todo", todo)
	case n.wasReady, code == log.AwaitsRaise:
		n.logger.Warn(message, "why", now.why, "todo", todo)
	default:
		n.logger.Info("not ready", "why", now.why)
	}
	*told = now
}

// tellWaits logs, on the registrar, why a change of a node does not go on, once.
func (n *Node) tellWaits(told map[core.NodeID]string) {
	var nodes []registry.NodeInfo
	var progress []log.NodeProgress
	n.host.View(func(g *registry.Registry, s replica.Status) { nodes, progress = g.Nodes(), s.Nodes })
	now := map[core.NodeID]string{}
	for _, p := range progress {
		now[p.ID] = p.Waits
	}
	for _, i := range nodes {
		if why := now[i.ID]; why != "" && why != told[i.ID] {
			n.logger.Info("a node change is waiting", "name", i.Name, "stage", i.Stage.String(), "why", why)
		}
	}
	maps.Copy(told, now)
	maps.DeleteFunc(told, func(id core.NodeID, _ string) bool { return now[id] == "" })
}

func peerNodes(nodes []registry.NodeInfo) []peers.Node {
	all := make([]peers.Node, 0, len(nodes))
	for _, i := range nodes {
		all = append(all, peers.Node{ID: i.ID, Name: i.Name, Address: i.PeerAddress})
	}
	return all
}

func (n *Node) peersOptions() peers.Options {
	o := peers.Options{
		ClusterID: n.config.ClusterID, Self: n.config.Replica(),
		Certificates: n.certificates, Deliver: n.host.Deliver, Unreachable: n.host.Unreachable, Logger: n.logger,
		Open: !n.config.Registry.External(), Removed: n.host.Removed,
	}
	if at, err := netip.ParseAddrPort(n.peerListener.TCP.Addr().String()); err == nil {
		o.ListenIP = at.Addr()
	}
	for _, p := range n.config.Peers {
		o.Nodes = append(o.Nodes, peers.Node{ID: p.Replica(), Name: p.ID, Address: p.Address})
	}
	return o
}
