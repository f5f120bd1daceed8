package client

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ttl returns the TTL of the client's sessions.
func (c *Client) ttl() time.Duration { return max(c.o.TTL, time.Duration(c.raisedTTL.Load())) }

// raiseTTL follows [Options.RaiseTTL] when the first node welcomes the member. mu is held.
func (c *Client) raiseTTL(now core.Time, w *controlpb.Welcome) {
	if c.o.RaiseTTL && c.raisedTTL.Load() == 0 {
		c.raisedTTL.Store(int64(c.member.RaiseTTL(now, safeTTL(w))))
	}
}

// warnOfShortTTL logs, once, that the TTL is below what a node calls safe. mu is held.
func (c *Client) warnOfShortTTL(w *controlpb.Welcome) {
	if safe := safeTTL(w); c.ttl() < safe && !c.warnedOfTTL {
		c.warnedOfTTL = true
		c.logger.Warn("the TTL is too short for this cluster: the loss of a node can cost this member its scopes",
			"ttl", c.ttl(), "safeTTL", safe, "todo", "use a TTL of at least safeTTL")
	}
}

func safeTTL(w *controlpb.Welcome) time.Duration {
	return time.Duration(w.GetSafeTtlMs()) * time.Millisecond
}
