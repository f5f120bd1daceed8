package client

import (
	"context"

	"github.com/omnirelay/leadership/core"
)

// prepare calls Options.Prepare for the scope of the leadership t, and reports the result however
// that call ends. A failure does not make the member rest: Prepare often fails because the leader
// has died, and this process may be the only one left to take over.
func (c *Client) prepare(t Token) {
	ctx, cancel := context.WithTimeout(c.ctx, core.MaxPrepare)
	defer cancel()
	err := errAborted
	defer func() {
		if err != nil && c.ctx.Err() == nil {
			c.logger.Warn("Prepare failed; declining the handover", "scope", t.Scope, "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.member.Prepared(t.Scope, t.Fence, err == nil)
		c.poke()
	}()
	err = c.o.Prepare(ctx, t)
}
