package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// Token is the proof of one leadership.
type Token = core.Token

// Client is one member of a cluster. All methods are safe for concurrent use.
type Client struct {
	o         Options
	clock     clock.Source
	logger    *slog.Logger
	nodes     nodes
	endpoints *endpoints // to attach to
	calls     *endpoints // of Invoke
	conns     *connections

	mu       sync.Mutex
	member   *lease.Member
	cluster  string  // the only one to talk to; empty: not known yet
	link     *link   // nil: attached to no node
	former   []*link // those that fell silent before link, until one answers: one of an address
	trouble  error   // why no node served, or opened a session, the last time; nil: one answers
	runs     []*run
	asked    map[string]*run // unanswered commands by request id, and the run that a refusal ends; nil: every run
	waiting  []Waiting
	started  bool
	learning bool
	closing  bool

	declarations []*declaration // to be sent
	declaring    bool           // a task sends them

	// until is when contexts of Run end, on the clock: the end of the lease less the
	// margin.
	until atomic.Int64
	// slowest is the longest that a node took to answer of late, in nanoseconds.
	slowest atomic.Int64

	signing chan struct{} // one for each request for a signed token

	wake    chan struct{}
	wanting chan struct{}   // holds a token when something may be stood for and not led
	doubted chan struct{}   // holds a token when no node may serve any more
	closed  chan struct{}   // holds a token when the session is closed
	ctx     context.Context // of everything that runs for this client
	stop    context.CancelFunc
	tasks   sync.WaitGroup
}

// New returns a client that calls nobody before it is asked to stand or watch. Its
// error tells all options that are wrong.
func New(o Options) (*Client, error) {
	if err := o.locate(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	o = o.complete()
	c := &Client{
		o: o, clock: o.Clock, logger: o.Logger, cluster: o.Cluster,
		asked: map[string]*run{}, signing: make(chan struct{}, maxSigning),
		wake: make(chan struct{}, 1), wanting: make(chan struct{}, 1), doubted: make(chan struct{}, 1), closed: make(chan struct{}, 1),
	}
	var memberErr, dialErr error
	c.member, memberErr = o.newMember(c.clock.Now())
	dial := o.Dial
	if dial == nil {
		dial, dialErr = newDialer(&o)
	}
	if err := errors.Join(o.validate(), memberErr, dialErr); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	c.conns = &connections{dial: dial, kept: map[string]Conn{}}
	c.nodes.only = o.OnlyEndpoints
	c.nodes.set(o.Endpoints)
	c.calls = c.nodes.inTurn(minCallPause, maxCallPause)
	c.endpoints = c.nodes.inTurn(o.attachPauses())
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c, nil
}

// start runs the member, once there is something to stand for. mu is held.
func (c *Client) start() {
	if !c.started {
		c.started = true
		c.tasks.Go(c.loop)
		c.tasks.Go(c.attach)
		c.tasks.Go(c.explain)
	}
	signal(c.wanting)
	c.poke()
}

// MemberID is who this process is.
func (c *Client) MemberID() string { return c.o.MemberID }

// Holds returns the token under which this process leads the scope at this moment. It
// reads the clock: ask it before every action, and act at once.
func (c *Client) Holds(scope string) (Token, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	t, holds := c.member.Holds(scope, now)
	if holds {
		t = c.dated(t, now)
	}
	return t, holds
}

// dated adds when a leadership ends unless the lease is renewed before. mu is held.
func (c *Client) dated(t Token, now core.Time) Token {
	t.ExpiresAtWall = time.Now().Add(c.member.Until(now).Sub(now)).UnixNano()
	return t
}

// Holding is a scope that is led at the moment of asking.
type Holding struct {
	Token
	// Remaining is how long it would be led without a further word from the registry.
	Remaining time.Duration
}

// Held lists what this process leads at this moment, sorted by scope.
func (c *Client) Held() []Holding {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	var all []Holding
	for _, h := range c.member.Held(now) {
		all = append(all, Holding{Token: c.dated(h.Token, now), Remaining: h.Until.Sub(now)})
	}
	return all
}

// mayStand is nil unless the client is closed, or made to watch only. mu is held.
func (c *Client) mayStand() error {
	switch {
	case c.closing:
		return ErrClosed
	case c.o.MemberID == "":
		return errors.New("memberId: missing; a client without one can only watch")
	}
	return nil
}

// Close ends every Run as the end of its context would, waits for their functions,
// closes the session so that others are elected at once, and returns when nothing of
// the client runs any more. A registry that does not answer is waited for no longer
// than the lease lasts. It is not to be called from a function of Run.
func (c *Client) Close() error {
	c.mu.Lock()
	if c.closing {
		c.mu.Unlock()
		c.tasks.Wait()
		return nil
	}
	c.closing = true
	runs, started := slices.Clone(c.runs), c.started // each leaves c.runs when it is over
	for _, r := range runs {
		r.fail(ErrClosed)
	}
	c.mu.Unlock()
	for _, r := range runs {
		<-r.over
	}
	var err error
	if started {
		err = c.closeSession()
	}
	c.stop()
	c.tasks.Wait()
	return errors.Join(err, c.conns.close())
}

// closeSession ends the session while that is of use to anybody.
func (c *Client) closeSession() error {
	c.mu.Lock()
	c.member.Close()
	c.mu.Unlock()
	c.poke()
	select {
	case <-c.closed:
		return nil
	case <-time.After(min(c.o.TTL, closeWithin)):
		return errors.New("client: the session was not closed, no node answered in time; its scopes are led anew when it expires")
	}
}

func (c *Client) lapsed() bool { return int64(c.clock.Now()) >= c.until.Load() }

func (c *Client) poke() { signal(c.wake) }

// signal leaves a token in a channel that has room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
