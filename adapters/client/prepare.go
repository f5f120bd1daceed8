package client

import (
	"cmp"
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
	err, ended := errAborted, c.onPrepare(t)(t)
	defer func() {
		switch {
		case c.ctx.Err() != nil:
		case ctx.Err() != nil:
			c.logger.Warn("Prepare took too long for the handover; raise Options.PrepareTimeout if it needs more time", "scope", t.Scope, "timeout", timeout, "error", err)
		case err != nil:
			c.logger.Warn("Prepare failed; declining the handover", "scope", t.Scope, "error", err)
		}
		ended(c.blame(cmp.Or(err, ctx.Err())))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.member.Prepared(t.Scope, t.Fence, err == nil)
		c.poke()
	}()
	err = c.o.Prepare(ctx, t)
}

// onPrepare returns the [Scope.OnPrepare] of the run that campaigns for a scope, or one that does nothing.
func (c *Client) onPrepare(t Token) func(Token) func(error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.runOf(t); r != nil {
		if w := r.wishFor(t, func(w *wish) bool { return w.OnPrepare != nil }); w != nil {
			return w.OnPrepare
		}
	}
	return func(Token) func(error) { return func(error) {} }
}

// blame returns the result of Prepare for [Scope.OnPrepare]. Its context does not end with the lease, so a failure without a lease is
// blamed on that: the registry may be down, and the leader that Prepare reads from may have stopped for that reason.
func (c *Client) blame(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch now := c.clock.Now(); {
	case err == nil:
	case c.ctx.Err() != nil:
		return ErrClosed
	case c.member.Until(now).Sub(now) <= c.o.Margin:
		return ErrLeaseLapsed
	}
	return err
}
