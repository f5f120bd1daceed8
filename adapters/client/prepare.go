package client

import (
	"cmp"
	"context"
	"strconv"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/shardset"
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
	err, ended := errAborted, shardset.Preparing(c.runContext(t), t)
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
		ended(c.outcomeOf(cmp.Or(err, ctx.Err())))
		c.member.Prepared(t.Scope, t.Fence, err == nil)
		c.poke()
	}()
	err = c.o.Prepare(ctx, t)
}

// runContext returns the context of the run that campaigns for a scope, or else the client's.
func (c *Client) runContext(t Token) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.runOf(t); r != nil {
		return r.ctx
	}
	return c.ctx
}

// outcomeOf judges a call of Prepare. Its context does not end with the lease, so a failure without a lease counts as
// cancelled: the registry may be down, and the leader that Prepare reads from may have stopped for that reason. mu is held.
func (c *Client) outcomeOf(err error) shardset.Outcome {
	switch now := c.clock.Now(); {
	case err == nil:
		return shardset.Succeeded
	case c.ctx.Err() != nil, c.member.Until(now).Sub(now) <= c.o.Margin:
		return shardset.Cancelled
	}
	return shardset.Failed
}
