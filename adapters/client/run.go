package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
)

// Run leads: it stands for the scopes and calls f, in a goroutine of its own, for each
// scope that is gained, at most once at a time for a scope. It returns when ctx ends and
// every call of f has returned: nil then, ErrClosed after Close, and else the refusal
// of the registry that makes it useless to go on, such as a missing grant.
//
// The context of f ends Options.Margin before the lease can, by the clock, whether a
// node can be reached or not; its Err reads the clock at every call. Renewals move that
// end. context.Cause tells why it ended: ErrLeaseLapsed, ErrTaken, a *HandOver, or the
// end of Run. It carries the leader's authority, see StampCalls.
//
// When f returns the scope is given up, so f has stopped acting by then. This process
// goes on standing for it, and is elected again only when no other can be. After an error,
// which is logged, or when f returns at once, it is not elected for a while: longer each time.
//
// Once its context has ended, f has Options.Grace to return; after a hand-over was asked for
// it leads until then. Whoever takes longer leads no more, whatever it does: the scope is given
// up, and this process is not elected for it until f has returned. What f still does meanwhile
// only fences keep out. Progress has f asked to return when it is stuck.
func (c *Client) Run(ctx context.Context, scopes []Scope, f func(ctx context.Context, t Token) error) error {
	if len(scopes) == 0 {
		return errors.New("client: Run: no scope is named; name at least one")
	}
	r := &run{client: c, f: f, calls: map[string]*leaseContext{}, deferred: map[string]Token{}, failures: map[string]int{}, over: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	defer r.cancel(nil)
	if err := r.begin(scopes); err != nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	defer r.forget()
	<-r.ctx.Done()
	err := r.end()
	r.serving.Wait()
	if err != nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	return nil
}

// run is one call of Run. The client's mu guards what changes.
type run struct {
	client    *Client
	ctx       context.Context // the parent of those of f
	cancel    context.CancelCauseFunc
	err       error // why it ends, unless by the context of its caller
	f         func(ctx context.Context, t Token) error
	selectors []*logpb.Selector // that it still stands for
	serving   sync.WaitGroup
	over      chan struct{} // closed when Run returns

	// By scope.
	calls    map[string]*leaseContext // of f, that have not returned
	deferred map[string]Token         // gained when the lease was almost over: f is called when that is renewed
	failures map[string]int           // of f in a row
}

func (r *run) begin(scopes []Scope) error {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayStand(); err != nil {
		return err
	}
	for _, s := range scopes {
		sel, err := s.selector()
		if err == nil && (r.standsFor(sel) || slices.ContainsFunc(c.runs, func(other *run) bool { return other.standsFor(sel) })) {
			err = fmt.Errorf("scope: %+v is stood for already", s)
		}
		if err == nil {
			err = c.member.Stand(sel, s.Priority)
		}
		if err != nil {
			r.withdraw()
			return err
		}
		r.selectors = append(r.selectors, sel)
	}
	c.runs = append(c.runs, r)
	c.start()
	return nil
}

// withdraw stands for nothing any more. mu is held.
func (r *run) withdraw() {
	for _, sel := range r.selectors {
		r.client.member.Withdraw(sel)
	}
	r.selectors = nil
}

// end stops standing, gives up what f was not called for, and says why.
func (r *run) end() error {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	r.withdraw()
	for _, t := range r.deferred {
		c.member.GiveUp(t.Scope, t.Fence)
	}
	clear(r.deferred)
	// A function that returns at once has its scope given up in the same log entry.
	time.AfterFunc(time.Millisecond, c.poke)
	return r.err
}

// forget is the last of a run.
func (r *run) forget() {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs = slices.DeleteFunc(c.runs, func(other *run) bool { return other == r })
	close(r.over)
}

// fail ends the run for a reason. mu is held.
func (r *run) fail(err error) {
	if r.ctx.Err() == nil {
		r.err = err
		r.cancel(err)
	}
}

func (r *run) standsFor(sel *logpb.Selector) bool {
	return slices.ContainsFunc(r.selectors, func(own *logpb.Selector) bool { return core.SameSelector(own, sel) })
}

// runOf is the run that a leadership belongs to: the first that stands for it.
func (c *Client) runOf(t Token) *run {
	for _, r := range c.runs {
		if slices.ContainsFunc(r.selectors, func(sel *logpb.Selector) bool { return covers(sel, t) }) {
			return r
		}
	}
	return nil
}

// revoke keeps f from being called under a leadership. It returns the call that runs under it already; nil: none.
func (c *Client) revoke(t Token) *leaseContext {
	for _, r := range c.runs {
		if r.deferred[t.Scope].Fence == t.Fence {
			delete(r.deferred, t.Scope)
		}
		if l := r.calls[t.Scope]; l != nil && l.token.Fence == t.Fence {
			return l
		}
	}
	return nil
}

// gained calls f, unless its context would have ended already.
func (r *run) gained(now core.Time, t Token) {
	if int64(now) >= r.client.until.Load() {
		r.deferred[t.Scope] = t
		return
	}
	delete(r.deferred, t.Scope)
	l := newLeaseContext(r.ctx, r.client, r.client.dated(t, now))
	r.calls[t.Scope] = l
	r.serving.Go(func() { r.serve(l, now) })
}

// serve runs f under a leadership and gives it up afterwards.
func (r *run) serve(l *leaseContext, began core.Time) {
	c, scope := r.client, l.token.Scope
	returned := context.AfterFunc(l.Context, func() { r.allow(l) })
	err := error(nil)
	if l.Err() == nil {
		err = r.f(l, l.token)
	}
	returned()
	l.signature.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.poke()
	if stale, ok := fence.StaleFrom(err); ok {
		c.member.Saw(core.Claim{Scope: stale.Scope, Fence: min(stale.Required, fence.MaxFence)}) // the registry may never have given it
	}
	rest := r.restAfter(l, c.clock.Now().Sub(began), err)
	l.end(ErrReturned)
	stopTimer(l.progress)
	stopTimer(l.grace)
	delete(r.calls, scope)
	if r.ctx.Err() != nil {
		r.withdraw() // before the scope is free, or it might be given to this member again
	}
	if rest > 0 {
		c.rest(scope, rest)
		return
	}
	c.member.Ready(scope)
	if l.held {
		c.member.GiveUp(scope, l.token.Fence)
	}
}

// rest gives a scope up, and keeps this process from being elected for it for a while. mu is held.
func (c *Client) rest(scope string, d time.Duration) {
	c.member.Rest(scope)
	time.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.member.Ready(scope)
		c.poke()
	})
}

// prepare readies this process for a scope that is to come here.
func (c *Client) prepare(t Token) {
	ctx, cancel := context.WithTimeout(c.ctx, core.MaxPrepare)
	defer cancel()
	err := c.o.Prepare(ctx, t)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.poke()
	switch {
	case !c.member.Prepares(t.Scope): // it leads by now, or the request was withdrawn
	case err == nil:
		c.member.Ready(t.Scope)
	default:
		c.logger.Warn("cannot follow another leader: preparing failed", "scope", t.Scope, "error", err)
		c.rest(t.Scope, maxRest)
	}
}

// restAfter is how long this process could not lead the scope that f returned from. It counts only if
// f was not told to return.
func (r *run) restAfter(l *leaseContext, lasted time.Duration, err error) time.Duration {
	scope := l.token.Scope
	if l.Context.Err() != nil || err == nil && lasted >= minRest {
		delete(r.failures, scope)
		return 0
	}
	if lasted > maxRest {
		delete(r.failures, scope)
	}
	if len(r.failures) >= core.MaxScopes {
		clear(r.failures) // nobody tells which of them were retired
	}
	r.failures[scope]++
	rest := backoff(minRest, maxRest, r.failures[scope])
	if err != nil {
		r.client.logger.Warn("giving a scope up: the function failed", "scope", scope, "fence", l.token.Fence, "error", err, "pause", rest)
	}
	return rest
}

// allow gives f its time to return once its context has ended.
func (r *run) allow(l *leaseContext) {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.calls[l.token.Scope] == l {
		l.grace = time.AfterFunc(c.o.Grace, func() { r.letGo(l) })
	}
}

// letGo ends a leadership whose function does not return.
func (r *run) letGo(l *leaseContext) {
	c := r.client
	c.mu.Lock()
	stuck := r.calls[l.token.Scope] == l
	if stuck {
		l.held = false
		c.member.Rest(l.token.Scope)
		c.poke()
	}
	c.mu.Unlock()
	if stuck {
		c.logger.Error("a function does not return: its scope is given up, and not led from here until it has returned",
			"scope", l.token.Scope, "fence", l.token.Fence, "grace", c.o.Grace, "asked because", context.Cause(l.Context))
		c.o.OnStuck(l.token)
	}
}

// lost ends what was done under a leadership that is over.
func (c *Client) lost(change lease.MemberChange) {
	l := c.revoke(change.Token)
	if l == nil {
		return
	}
	l.held = false
	c.member.Rest(l.token.Scope) // until f has returned
	if change.Reason == lease.ReasonLeaseLapsed {
		l.end(ErrLeaseLapsed)
	} else {
		l.end(fmt.Errorf("%w: %s", ErrTaken, change.Reason))
	}
}

// handOver asks f to return; where none runs, the scope is given up at once.
func (c *Client) handOver(change lease.MemberChange) {
	if l := c.revoke(change.Token); l != nil {
		l.end(&HandOver{Reason: change.Ask.Reason, To: change.Ask.To, CorrelationID: change.Ask.CorrelationID})
	} else {
		c.member.GiveUp(change.Token.Scope, change.Token.Fence)
	}
}

// watchLease calls f for what was deferred while there is time to, and else ends every context. What
// ended is given up when f returns, even if the lease is renewed after all. It returns when to look again.
func (c *Client) watchLease(now core.Time) core.Time {
	if until := core.Time(c.until.Load()); now < until {
		for _, r := range c.runs {
			for _, t := range r.deferred {
				r.gained(now, t)
			}
		}
		return until
	}
	for _, r := range c.runs {
		if r.ctx.Err() != nil {
			continue // all of its contexts have ended with it
		}
		for _, l := range r.calls {
			l.end(ErrLeaseLapsed)
		}
	}
	return core.Never
}
