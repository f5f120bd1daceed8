package client

import (
	"context"
	"strconv"

	"github.com/omnirelay/leadership/core"
)

// labelPrepareTimeout states PrepareTimeout in the session's labels.
func (o *Options) labelPrepareTimeout() {
	if o.PrepareTimeout == 0 {
		return
	}
	if o.Labels == nil {
		o.Labels = map[string]string{}
	}
	o.Labels[core.LabelPrepareTimeout] = strconv.FormatInt(o.PrepareTimeout.Milliseconds(), 10)
}

// prepare calls Options.Prepare for the scope of the leadership t, and reports the result however
// that call ends. A failure does not make the member rest: Prepare often fails because the leader
// has died, and this process may be the only one left to take over.
func (c *Client) prepare(t Token) {
	timeout := core.PrepareTimeoutOf(c.o.Labels)
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	err := errAborted
	defer func() {
		switch {
		case c.ctx.Err() != nil:
		case ctx.Err() != nil:
			c.logger.Warn("Prepare took too long for the handover; raise Options.PrepareTimeout if it needs more time", "scope", t.Scope, "timeout", timeout, "error", err)
		case err != nil:
			c.logger.Warn("Prepare failed; declining the handover", "scope", t.Scope, "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.member.Prepared(t.Scope, t.Fence, err == nil)
		c.poke()
	}()
	err = c.o.Prepare(ctx, t)
}
