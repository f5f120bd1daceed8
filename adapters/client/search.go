package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/base/downgrade"
)

// attempt is one try to attach to a node.
type attempt struct {
	client  *Client
	conn    *connection
	link    *link // set when the node has welcomed the member; only the attempt's goroutine uses it
	leave   context.CancelCauseFunc
	late    *time.Timer   // ends the attempt; stopping it decides between a welcome and an abandonment
	decided chan struct{} // closed when the node has welcomed the member, or the attempt has failed
}

// abandon ends the attempt, unless the node has already welcomed the member.
func (a *attempt) abandon(cause error) {
	if a.late.Stop() {
		a.client.timedOut(a.conn)
		a.leave(cause)
	}
}

func (a *attempt) isDecided() bool {
	select {
	case <-a.decided:
		return true
	default:
		return false
	}
}

// attach keeps the member attached to a node until the client stops. It leaves a silent node only when another has
// answered, because the silent one may only lack a registrar, and the next may be dead or partitioned.
func (c *Client) attach() {
	c.keepUp()
	for c.ctx.Err() == nil {
		c.search()
		select {
		case <-c.ctx.Done():
		case <-c.doubted:
		}
	}
}

// search calls nodes until one serves. A member with a lease to lose calls the next node while the previous one may
// still answer. Any other member has one attempt at a time, so that a slow cluster does not get more connections.
func (c *Client) search() {
	var pending []*attempt
	for slow := 0; ; {
		silent, served := c.attachment()
		if served {
			break
		}
		c.endpoints.hurry.Store(c.inHurry())
		address, ok := c.endpoints.next(c.ctx, silent)
		endTurn := c.awaitDialTurn()
		if _, served := c.attachment(); served || !ok || c.ctx.Err() != nil {
			endTurn()
			break
		}
		hurry := c.inHurry()
		headStart := c.headStart(hurry, c.nodes.mayBeFirewalled(address), slow)
		pending = makeRoom(pending, address, hurry)
		ctx := c.ctx
		if silent != "" || hurry && slow > 0 { // UDP may be cut, or the nodes too busy for two handshakes
			ctx = downgrade.Ask(ctx)
		}
		a, err := c.try(ctx, address, max(c.o.attachWithin(), headStart+callWithin))
		if err != nil {
			endTurn()
			c.noteTrouble(address, false, err)
			continue
		}
		pending = append(pending, a)
		changed := c.awaitAttempt(a, headStart, hurry)
		if endTurn(); changed {
			continue
		}
		c.endpoints.passOver(address)
		if !c.nodes.mayBeFirewalled(address) {
			slow++
		}
		if !hurry {
			a.abandon(errLate)
		} else if c.nodes.mayBalance(address) {
			a.conn.retire()
		}
	}
	for _, a := range pending {
		if !a.conn.answered.Load() { // the node need not serve this stream
			a.abandon(errSpare)
		}
	}
}

// dialTurns bounds the attempts that the clients of one process make at the same time. Thousands at once would each
// get too little CPU time to finish their handshake, and all would start again.
var dialTurns = make(chan struct{}, 256)

// awaitDialTurn waits until this client may make an attempt. A member with a lease to lose does not wait.
func (c *Client) awaitDialTurn() (end func()) {
	if c.inHurry() {
		return func() {}
	}
	select {
	case dialTurns <- struct{}{}:
		return func() { <-dialTurns }
	case <-c.ctx.Done():
		return func() {}
	}
}

// makeRoom abandons attempts before another is made, and returns those that remain. In a hurry it keeps those to
// other addresses and the oldest to this one, which may be the closest to an answer.
func makeRoom(pending []*attempt, address string, hurry bool) []*attempt {
	oldest := true
	return slices.DeleteFunc(pending, func(a *attempt) bool {
		switch {
		case a.isDecided():
			return true
		case hurry && a.conn.address != address:
			return false
		case hurry && oldest:
			oldest = false
			return false
		}
		a.abandon(errSpare)
		return true
	})
}

// try starts an attempt, which fails unless the node welcomes the member in time.
func (c *Client) try(ctx context.Context, address string, within time.Duration) (*attempt, error) {
	conn, err := c.conns.use(address)
	if err != nil {
		return nil, err
	}
	ctx, leave := context.WithCancelCause(ctx)
	a := &attempt{client: c, conn: conn, leave: leave, late: time.AfterFunc(within, func() { leave(errLate) }), decided: make(chan struct{})}
	decide := sync.OnceFunc(func() { close(a.decided) })
	c.tasks.Go(func() {
		defer signal(c.doubted)
		defer decide()
		defer conn.release()
		defer leave(nil)
		defer a.late.Stop()
		served, err := c.attachTo(ctx, a, func() { decide(); signal(c.doubted) })
		if c.ctx.Err() == nil {
			c.left(conn, served, err)
		}
		if a.link != nil {
			c.detached(a.link) // only now, so that the search that follows knows what has failed
		}
	})
	return a, nil
}

// awaitAttempt returns false if the head start passes and nothing has changed.
func (c *Client) awaitAttempt(a *attempt, headStart time.Duration, hurry bool) bool {
	timer := time.NewTimer(headStart)
	defer timer.Stop()
	for {
		select {
		case <-a.decided:
			return true
		case <-timer.C:
			return false
		case <-c.doubted:
			if _, served := c.attachment(); served || !hurry && c.inHurry() {
				return true
			}
		}
	}
}

// holdsLease reports whether the session's lease is valid, whether or not the member leads anything.
func (c *Client) holdsLease() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	return c.member.Until(now) > now
}

// inHurry reports whether the member must reach a node soon, to renew its lease or to release its scopes.
func (c *Client) inHurry() bool { return !c.lapsed() || c.holdsLease() }
