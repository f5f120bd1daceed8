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
	r := &run{client: c, ctx: ctx, f: f, posts: map[string]*post{}, waiting: map[string]*post{}, failed: make(chan struct{}), over: make(chan struct{})}
	if err := r.begin(scopes); err != nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	defer close(r.over)
	select {
	case <-ctx.Done():
	case <-r.failed:
	}
	err := r.end()
	r.serving.Wait()
	r.forget()
	if err != nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	return nil
}

// run is one call of Run. The client's mu guards what changes.
type run struct {
	client    *Client
	ctx       context.Context
	f         func(ctx context.Context, t Token) error
	selectors []*logpb.Selector
	posts     map[string]*post // by scope
	waiting   map[string]*post // of these, all with a grant that f does not run under, and some more
	ended     bool             // it stands for nothing, and waits for calls of f to return
	err       error            // why it ends, unless by its context
	failed    chan struct{}    // closed when err is set
	serving   sync.WaitGroup
	over      chan struct{} // closed when Run returns
}

// post is one scope that a run leads, or led and still answers for.
type post struct {
	run      *run
	scope    string
	granted  *Token        // in force, and f is not running under it
	lead     *leaseContext // f has not returned
	failures int           // of f in a row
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
		if err == nil && (contains(r.selectors, sel) || slices.ContainsFunc(c.runs, func(other *run) bool { return other.standsFor(sel) })) {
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
}

// end stops standing, tells every f to return, and says why.
func (r *run) end() error {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	r.ended = true
	r.withdraw()
	for _, p := range r.posts {
		if p.granted != nil {
			c.member.GiveUp(p.granted.Scope, p.granted.Fence)
			p.granted = nil
		}
		if p.lead != nil {
			p.lead.end(r.err) // nil: as its parent ended
		}
	}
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
}

// fail ends the run for a reason. mu is held.
func (r *run) fail(err error) {
	if r.err == nil && !r.ended {
		r.err = err
		close(r.failed)
	}
}

func (r *run) standsFor(sel *logpb.Selector) bool { return !r.ended && contains(r.selectors, sel) }

// runOf is the run that a leadership belongs to: the first that stands for it.
func (c *Client) runOf(t Token) *run {
	for _, r := range c.runs {
		for _, sel := range r.selectors {
			if !r.ended && covers(sel, t) {
				return r
			}
		}
	}
	return nil
}

// revoke keeps f from being called under a leadership. It returns the call that runs under it already; nil: none.
func (c *Client) revoke(t Token) *leaseContext {
	for _, r := range c.runs {
		p := r.posts[t.Scope]
		if p != nil && p.granted != nil && p.granted.Fence == t.Fence {
			p.granted = nil
		}
		if p != nil && p.lead != nil && p.lead.token.Fence == t.Fence {
			return p.lead
		}
	}
	return nil
}

func (r *run) gained(now core.Time, t Token) {
	p := r.posts[t.Scope]
	if p == nil {
		p = &post{run: r, scope: t.Scope}
		r.posts[t.Scope] = p
	}
	p.granted = &t
	p.serve(now)
}

// serve calls f if it may be called now. What is gained when the lease is almost over waits
// until that is renewed: its context would have ended already.
func (p *post) serve(now core.Time) {
	if p.granted == nil {
		return
	}
	if int64(now) >= p.run.client.until.Load() {
		p.run.waiting[p.scope] = p
		return
	}
	l := newLeaseContext(p.run.ctx, p.run.client, p.run.client.dated(*p.granted, now))
	l.began = now
	p.lead, p.granted = l, nil
	p.run.serving.Go(func() { p.run.client.serve(p, l) })
}

// serve runs f under a leadership and gives it up afterwards.
func (c *Client) serve(p *post, l *leaseContext) {
	returned := context.AfterFunc(l.Context, func() { c.allow(p, l) })
	err := error(nil)
	if l.Err() == nil {
		err = p.run.f(l, l.token)
	}
	returned()
	l.signature.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	if stale, ok := fence.StaleFrom(err); ok {
		c.member.Saw(core.Claim{Scope: stale.Scope, Fence: min(stale.Required, fence.MaxFence)}) // the registry may never have given it
	}
	rest := c.restAfter(p, l, err)
	l.end(ErrReturned)
	stopTimer(l.progress)
	stopTimer(l.grace)
	if p.run.ctx.Err() != nil && !p.run.ended {
		p.run.withdraw() // before the scope is free, or it might be given to this member again
	}
	if p.lead = nil; p.failures == 0 && p.granted == nil {
		delete(p.run.posts, p.scope)
	}
	if rest > 0 {
		c.member.Rest(p.scope)
		time.AfterFunc(rest, func() { c.ready(p.scope) })
	} else {
		c.member.Ready(p.scope)
		if l.held {
			c.member.GiveUp(l.token.Scope, l.token.Fence)
		}
	}
	c.poke()
}

func (c *Client) ready(scope string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.member.Ready(scope)
	c.poke()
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
		c.member.Rest(t.Scope)
		time.AfterFunc(maxRest, func() { c.ready(t.Scope) })
	}
}

// restAfter is how long this process could not lead the scope that f returned from. It counts only if
// f was not told to return.
func (c *Client) restAfter(p *post, l *leaseContext, err error) time.Duration {
	lasted := c.clock.Now().Sub(l.began)
	if l.Context.Err() != nil || p.run.ended || err == nil && lasted >= minRest {
		p.failures = 0
		return 0
	}
	if lasted > maxRest {
		p.failures = 0
	}
	p.failures++
	rest := backoff(minRest, maxRest, p.failures)
	if err != nil {
		c.logger.Warn("giving a scope up: the function failed", "scope", l.token.Scope, "fence", l.token.Fence, "error", err, "pause", rest)
	}
	return rest
}

// allow gives f its time to return once its context has ended.
func (c *Client) allow(p *post, l *leaseContext) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.lead == l {
		l.grace = time.AfterFunc(c.o.Grace, func() { c.letGo(p, l) })
	}
}

// letGo ends a leadership whose function does not return.
func (c *Client) letGo(p *post, l *leaseContext) {
	c.mu.Lock()
	stuck := p.lead == l
	if stuck {
		l.held = false
		c.member.Rest(p.scope)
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

// handOver asks f to return; false: no f runs under that leadership.
func (c *Client) handOver(change lease.MemberChange) bool {
	l := c.revoke(change.Token)
	if l != nil {
		l.end(&HandOver{Reason: change.Ask.Reason, To: change.Ask.To, CorrelationID: change.Ask.CorrelationID})
	}
	return l != nil
}

// endLapsed ends every context whose time is over, and returns when the next is. What
// ended is given up when f returns, even if the lease is renewed after all.
func (c *Client) endLapsed(now core.Time) core.Time {
	if until := core.Time(c.until.Load()); now < until {
		return until
	}
	for _, r := range c.runs {
		if r.ended {
			continue // with all of its contexts
		}
		for _, p := range r.posts {
			if p.lead != nil && p.lead.Context.Err() == nil {
				p.lead.end(ErrLeaseLapsed)
			}
		}
	}
	return core.Never
}

// tendPosts calls f for scopes that waited for it.
func (c *Client) tendPosts(now core.Time) {
	for _, r := range c.runs {
		for scope, p := range r.waiting {
			delete(r.waiting, scope)
			p.serve(now)
		}
	}
}
