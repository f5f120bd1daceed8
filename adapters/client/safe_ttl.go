package client

import (
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// warnOfShortTTL logs, once, that the TTL is below what a node calls safe. mu is held.
func (c *Client) warnOfShortTTL(w *controlpb.Welcome) {
	if safe := time.Duration(w.GetSafeTtlMs()) * time.Millisecond; c.o.TTL < safe && !c.warnedOfTTL {
		c.warnedOfTTL = true
		c.logger.Warn("the TTL is too short for this cluster: the loss of a node can cost this member its scopes",
			"ttl", c.o.TTL, "safeTTL", safe, "todo", "use a TTL of at least safeTTL")
	}
}
