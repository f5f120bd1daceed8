package node

import (
	"context"
	"slices"

	"github.com/omnirelay/leadership/adapters/peers"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
)

// startAuditFile adds the metrics of audit.db, offers its records to other nodes, and maintains it until ctx ends. A
// node with an external store, or with a log in memory, has no such file.
func (n *Node) startAuditFile(ctx context.Context) {
	log, onDisk := n.log.(*raftlog.Log)
	if !onDisk || log.Trail() == nil {
		return
	}
	trail := log.Trail()
	n.watchAudit(func() telemetry.AuditStats {
		s := trail.Stats()
		return telemetry.AuditStats{
			First: s.First, Last: s.Last, Missing: s.Missing(), Bytes: uint64(s.Bytes), MaxBytes: uint64(s.MaxBytes),
			Oldest: s.Oldest, Damaged: s.Damaged, DroppedForSpace: s.DroppedForSpace,
		}
	})
	sources := auditdb.Sources{Recent: n.recentRecords, Peers: func() []auditdb.Peer { return nil }}
	if network, overTCP := n.peers.(*peers.Peers); overTCP {
		network.ServeAudit(trail.Preceding)
		sources.Peers = func() []auditdb.Peer { return auditPeers(network) }
	}
	n.running.Go(func() { trail.Run(ctx, sources) })
}

func (n *Node) recentRecords(after uint64, limit int) (records []*core.Record) {
	n.host.View(func(g *registry.Registry, _ replica.Status) {
		if first := g.History().First(); first != nil {
			records, _ = g.History().AfterSeq(max(after, first.Seq-1), limit)
			records = slices.Clone(records) // the history changes once the view ends
		}
	})
	return records
}

func auditPeers(network *peers.Peers) (all []auditdb.Peer) {
	for _, peer := range network.Nodes() {
		all = append(all, auditdb.Peer{Name: peer.Name, Fetch: func(ctx context.Context, before uint64) ([]*core.Record, error) {
			return network.FetchAudit(ctx, peer, before)
		}})
	}
	return all
}
