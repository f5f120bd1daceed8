package node

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// This file watches the registry's data in an external store.

const readRisksEvery = 5 * time.Second

func (n *Node) isRegistrar() (is bool) {
	n.host.View(func(_ *registry.Registry, s replica.Status) { is = s.IsRegistrar })
	return is
}

// inspectStore reports and repairs lost data until ctx ends.
func (n *Node) inspectStore(ctx context.Context) {
	n.metrics.Health().InspectStore(ctx, health.Inspection{Store: n.store, Logger: n.logger, IsRegistrar: n.isRegistrar, Repair: n.host.RepairStore})
}

// watchStoreRisks reports a lifecycle rule that will delete data, and a lack of compaction, until ctx ends.
func (n *Node) watchStoreRisks(ctx context.Context) {
	select {
	case <-n.store.there:
	case <-ctx.Done():
		return
	}
	log, ok := n.store.store.(interface {
		Expiry(ctx context.Context) stores.Expiry
		Uncompacted(ctx context.Context) (bool, error)
	})
	var last stores.Expiry
	for running := ok; running; running = backoff.Sleep(ctx, readRisksEvery) {
		e := log.Expiry(ctx)
		if last.At.IsZero() && !e.At.IsZero() {
			n.logger.Warn("a lifecycle rule of the bucket will delete objects of the registry; exclude the registry's prefix from it", "rule", e.Rule, "from", e.At)
		}
		n.metrics.Health().StoreExpires(e.Rule, e.At)
		last = e
		if is, err := log.Uncompacted(ctx); err == nil { // an outage does not change the verdict
			n.metrics.Health().StoreUncompacted(is)
		}
	}
}
