package host

import (
	"log/slog"
	"time"
)

// backoffLog reports when pauses or slow writes keep a node from the timing that the shortest lease needs.
type backoffLog struct{ warned bool }

// observe takes the heartbeat interval that the leases want, and the shortest one that recent delays allow.
func (b *backoffLog) observe(logger *slog.Logger, wanted, backoff time.Duration) {
	switch {
	case !b.warned && backoff > wanted*3/2:
		b.warned = true
		logger.Warn("pauses or slow writes have slowed this node's timing, so short leases may not outlast the loss of a node; "+
			"give the nodes spare CPU and faster disks, or raise the TTL", "interval", backoff, "wanted", wanted)
	case b.warned && backoff == 0: // members that come and go must not repeat the warning
		b.warned = false
		logger.Info("this node's timing follows short leases again")
	}
}
