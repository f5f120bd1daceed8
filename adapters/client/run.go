package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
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
		return errors.New("client: Run: the list of scopes is empty; name at least one")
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
	c.withdrawEnded()
	for _, s := range scopes {
		sel, err := s.selector()
		if err == nil && (r.standsFor(sel) || c.runFor(sel) != nil) {
			err = fmt.Errorf("scope: this client already campaigns for %s; name it only once, in one Run", nameOf(sel))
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

// withdrawEnded withdraws the runs whose contexts have ended. Their goroutines may not have noticed
// yet, and the caller may want their scopes. mu is held.
func (c *Client) withdrawEnded() {
	for _, r := range c.runs {
		if r.ctx.Err() != nil {
			r.withdraw()
		}
	}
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

// runFor returns the run that stands with exactly this selector, or nil.
func (c *Client) runFor(sel *logpb.Selector) *run {
	for _, r := range c.runs {
		if r.standsFor(sel) {
			return r
		}
	}
	return nil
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
