//go:build unix

package logtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const (
	callTimeout = 15 * time.Second       // a call on a server that is well
	shortCall   = 600 * time.Millisecond // a call that may fail
	grace       = 2 * time.Second        // how late an answer may be on a busy machine
	recovery    = 30 * time.Second       // until a store is used again after a fault
)

// bench is the place of one case.
type bench struct {
	t    testing.TB
	ctx  context.Context
	site Site
	seed uint64
	open func(context.Context, Site) (LogStore, error)

	// Of cases on a real server:
	factory *Factory
	server  *storeserver.Server
}

// broken is how a case says that the contract is broken. It is no t.Fatal, since the suite itself
// is tested on stores that break it.
type broken struct{ error }

func failf(format string, args ...any) { panic(broken{fmt.Errorf(format, args...)}) }

func check(err error) {
	if err != nil {
		failf("%w", err)
	}
}

// caught runs a part of a case and returns what it found broken.
func caught(part func()) (err error) {
	defer func() {
		if p := recover(); p != nil {
			b, ok := p.(broken)
			if !ok {
				panic(p)
			}
			err = fmt.Errorf("%w\n%s", b.error, debug.Stack())
		}
	}()
	part()
	return nil
}

// hangAfter ends a case that never finishes. It says nothing about speed: every call has its own time limit.
const hangAfter = 10 * time.Minute

// perform runs a case.
func (b *bench) perform(run func(*bench)) error {
	within := hangAfter
	if long() {
		within *= 10
	}
	var cancel context.CancelFunc
	b.ctx, cancel = context.WithTimeout(b.t.Context(), within)
	defer cancel()
	return caught(func() { run(b) })
}

// during runs others beside a part of a case. Their context ends with it, or when one of them fails.
func (b *bench) during(part func(context.Context), others ...func(context.Context)) {
	ctx, end := context.WithCancel(b.ctx)
	defer end()
	ended := make(chan error)
	run := func(f func(context.Context)) {
		err := caught(func() { f(ctx) })
		if err != nil {
			end()
		}
		ended <- err
	}
	for _, f := range others {
		go run(f)
	}
	go run(func(ctx context.Context) { part(ctx); end() })
	var err error
	for range len(others) + 1 {
		err = errors.Join(err, <-ended)
	}
	check(err)
}

// poll looks until it is so.
func (b *bench) poll(ctx context.Context, what string, is func() bool) {
	for end := time.Now().Add(recovery); !is(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) || ctx.Err() != nil {
			failf("never seen: %s", what)
		}
	}
}

func (b *bench) rng() *rand.Rand { return rand.New(rand.NewPCG(b.seed, 1)) }

// proxy is a network of its own before the server.
func (b *bench) proxy() (*storeserver.Proxy, Site) {
	p, err := storeserver.NewProxy(b.server.Address())
	check(err)
	b.t.Cleanup(p.Close)
	site := b.site
	site.Address = p.Address()
	return p, site
}

// client makes calls on an open log and holds every answer to its form.
type client struct {
	b      *bench
	store  LogStore
	lastID atomic.Uint64
}

// client opens the log.
func (b *bench) client() *client { return b.at(b.site) }

func (b *bench) at(site Site) *client {
	c, err := b.tryAt(site)
	check(err)
	return c
}

func (b *bench) tryAt(site Site) (*client, error) {
	ctx, cancel := context.WithTimeout(b.ctx, callTimeout)
	defer cancel()
	s, err := b.open(ctx, site)
	if err != nil {
		return nil, fmt.Errorf("opening the log: %w", err)
	}
	b.t.Cleanup(func() {
		if err := s.Close(); err != nil {
			b.t.Errorf("closing the log: %v", err)
		}
	})
	return &client{b: b, store: s}, nil
}

// call makes a call. That it is refused or fails is no break of the contract.
func (c *client) call(call *store.Call) *store.Reply {
	call.ID, call.Timeout = c.lastID.Add(1), cmp.Or(call.Timeout, callTimeout)
	begun := time.Now()
	r := c.store.Do(c.b.ctx, call)
	took := time.Since(begun)
	switch name := nameOf(call); {
	case c.b.ctx.Err() != nil:
		failf("%s: the case takes too long: %w", name, c.b.ctx.Err())
	case took > call.Timeout+grace:
		failf("%s: answered after %v, its time limit was %v", name, took, call.Timeout)
	case r == nil || r.ID != call.ID || r.Status < store.OK || r.Status > store.Unfit:
		failf("%s: call %d was answered with %+v", name, call.ID, r)
	case r.Status != store.OK && r.Text == "":
		failf("%s: %s without a text that says why", name, statuses[r.Status])
	case r.Status == store.Failed && r.Identity != "", r.Status <= store.Refused && r.Identity == "":
		failf("%s: %s, and names the identity %q", name, statuses[r.Status], r.Identity)
	}
	return r
}

// must makes a call that has to take effect.
func (c *client) must(call *store.Call) *store.Reply { return c.want(store.OK, call) }

// want makes a call that has to end as status.
func (c *client) want(status store.Status, call *store.Call) *store.Reply {
	r := c.call(call)
	if r.Status != status {
		failf("%s: %s %s, want %s", nameOf(call), statuses[r.Status], r.Text, statuses[status])
	}
	return r
}

// recovered waits until the store serves again after a fault.
func (c *client) recovered() (r *store.Reply) {
	c.b.poll(c.b.ctx, "the store used again", func() bool {
		r = c.call(&store.Call{Timeout: shortCall, Confirm: &store.Confirm{}})
		return r.Status == store.OK
	})
	return r
}

var statuses = [...]string{"none", "OK", "refused", "failed", "unfit"}

// nameOf is the kind of a call.
func nameOf(c *store.Call) string {
	v := reflect.ValueOf(*c)
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Pointer && !f.IsNil() {
			return v.Type().Field(i).Name
		}
	}
	return "empty call"
}
