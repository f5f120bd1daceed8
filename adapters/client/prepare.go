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
func (rn *runner) prepare(t Token) {
	timeout := core.PrepareTimeoutOf(rn.o.Labels)
	ctx, cancel := context.WithTimeout(rn.ctx, timeout)
	defer cancel()
	err, ended := errAborted, rn.onPrepare(t)(t)
	defer func() {
		switch {
		case rn.ctx.Err() != nil:
		case ctx.Err() != nil:
			rn.logger.Warn("Prepare took too long for the handover; raise Options.PrepareTimeout if it needs more time", "scope", t.Scope, "timeout", timeout, "error", err)
		case err != nil:
			rn.logger.Warn("Prepare failed; declining the handover", "scope", t.Scope, "error", err)
		}
		ended(rn.blame(cmp.Or(err, ctx.Err())))
		rn.mu.Lock()
		defer rn.mu.Unlock()
		rn.own.member.Prepared(t.Scope, t.Fence, err == nil)
		rn.own.poke()
	}()
	err = rn.o.Prepare(ctx, t)
}

// onPrepare returns the [Scope.OnPrepare] of the run that campaigns for a scope, or one that does nothing.
func (rn *runner) onPrepare(t Token) func(Token) func(error) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	if r := rn.runOf(t); r != nil {
		if w := r.wishFor(t, func(w *wish) bool { return w.OnPrepare != nil }); w != nil {
			return w.OnPrepare
		}
	}
	return func(Token) func(error) { return func(error) {} }
}

// blame returns the result of Prepare for [Scope.OnPrepare]. Its context does not end with the lease, so a failure without a lease is
// blamed on that: the registry may be down, and the leader that Prepare reads from may have stopped for that reason.
func (rn *runner) blame(err error) error {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	switch now := rn.clock.Now(); {
	case err == nil:
	case rn.ctx.Err() != nil:
		return ErrClosed
	case rn.own.member.Until(now).Sub(now) <= rn.o.Margin:
		return ErrLeaseLapsed
	}
	return err
}
