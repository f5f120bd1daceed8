package check

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// OrderlyNodes: at every index, the voters of the log are those of the registry. The name of
// a removed node is never used again. No node gets a vote before it has all but the newest
// entries. An accepted removal leaves a majority that can be reached. Requested changes are
// carried out in the end.
type OrderlyNodes struct {
	report  Report
	removed map[string]bool
}

// caughtUpWithin is how many entries a node may be behind when its promotion is recorded:
// what core allows, and what may be proposed between core's check and the change.
const caughtUpWithin = 64 + 32

func NewOrderlyNodes(report Report) *OrderlyNodes {
	return &OrderlyNodes{report: report, removed: map[string]bool{}}
}

// Members compares what a replica's log counts as voters with what its registry says.
func (c *OrderlyNodes) Members(at int64, replica core.NodeID, revision uint64, log registry.Members, registry []core.NodeID) {
	counted := slices.Concat(log.Voters, log.Outgoing)
	slices.Sort(counted)
	if said := slices.Sorted(slices.Values(registry)); !slices.Equal(slices.Compact(counted), said) {
		c.report.plain(OrderlyNodesProperty, at, "the log of replica %d counts the voters %v at revision %d, its registry %v", replica, counted, revision, said)
	}
}

// Record checks a record that is shown for the first time. newest is the newest entry on the
// disk of the node concerned.
func (c *OrderlyNodes) Record(at int64, r *core.Record, newest uint64) {
	switch core.EventKind(r.Kind) {
	case core.EventNodeAdded:
		if c.removed[r.Subject] {
			c.report.plain(OrderlyNodesProperty, at, "node %s is added at revision %d, and one of that name was removed before", r.Subject, r.Revision)
		}
	case core.EventNodePromoted:
		if newest == 0 || newest+caughtUpWithin < r.Revision {
			c.report.plain(OrderlyNodesProperty, at, "node %s gets its vote at revision %d, and has entries up to %d", r.Subject, r.Revision, newest)
		}
	case core.EventNodeRemoved:
		c.removed[r.Subject] = true
	}
}

// Spared checks a removal that was accepted: left are the remaining voters, silent those of
// them that had been down for long when it was proposed.
func (c *OrderlyNodes) Spared(at int64, node string, left, silent []core.NodeID) {
	if alive := len(left) - len(silent); alive < len(left)/2+1 {
		c.report.plain(OrderlyNodesProperty, at, "the removal of node %s is accepted, which leaves the voters %v, and %v of them have long been down", node, left, silent)
	}
}

// Unsettled reports a change that was not carried out although nothing prevented it.
func (c *OrderlyNodes) Unsettled(at int64, node registry.NodeInfo, why string) {
	c.report.plain(OrderlyNodesProperty, at, "node %s is still %s at the end, in place of %q: %s", node.Name, node.Stage, node.Replaces, why)
}

// WronglyRemoved reports a replica that halted as removed, but was not.
func (c *OrderlyNodes) WronglyRemoved(at int64, replica core.NodeID) {
	c.report.plain(OrderlyNodesProperty, at, "replica %d stopped because it was removed, and it was not", replica)
}
