package node

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// reportNamesEvery is how often a node logs slow and failed name lookups.
const reportNamesEvery = time.Minute

// watchNames logs trouble with DNS, which the remembered addresses would otherwise hide until one of them changes.
func (n *Node) watchNames(ctx context.Context) {
	for since := time.Now(); backoff.Sleep(ctx, reportNamesEvery); since = time.Now() {
		if all := resolve.Troubles(since); len(all) > 0 {
			n.logger.Warn("DNS is slow or failing; connections use the last known addresses",
				"names", len(all), "example", all[0].Host, "took", all[0].Took, "error", all[0].Err)
		}
	}
}
