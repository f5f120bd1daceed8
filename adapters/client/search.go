package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// attempt is one try to attach to a node.
type attempt struct {
	pool    connector
	conn    *connection
	link    *link // set when the node has welcomed the member; only the attempt's goroutine uses it
	leave   context.CancelCauseFunc
	late    *time.Timer   // ends the attempt; stopping it decides between a welcome and an abandonment
	decided chan struct{} // closed when the node has welcomed the member, or the attempt has failed
}

// abandon ends the attempt, unless the node has already welcomed the member.
func (a *attempt) abandon(cause error) {
	if a.late.Stop() {
		a.pool.timedOut(a.conn)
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
func (u *uplink) attach() {
	u.pool.keepUp()
	for u.ctx.Err() == nil {
		u.search()
		select {
		case <-u.ctx.Done():
		case <-u.doubted:
		}
	}
}

// search calls nodes until one serves. A member with a lease to lose calls the next node while the previous one may
// still answer. Any other member has one attempt at a time, so that a slow cluster does not get more connections.
func (u *uplink) search() {
	var pending []*attempt
	for slow := 0; ; {
		silent, served := u.attachment()
		if served {
			break
		}
		u.endpoints.hurry.Store(u.inHurry())
		address, ok := u.endpoints.next(u.ctx, silent)
		endTurn := u.awaitDialTurn()
		if _, served := u.attachment(); served || !ok || u.ctx.Err() != nil {
			endTurn()
			break
		}
		hurry := u.inHurry()
		headStart := u.headStart(hurry, u.nodes.mayBeFirewalled(address), slow)
		pending = makeRoom(pending, address, hurry)
		var options []grpc.CallOption
		if silent != "" || hurry && slow > 0 { // UDP may be cut, or the nodes too busy for two handshakes
			options = append(options, transport.Downgrade{})
		}
		a, err := u.try(address, max(u.o.attachWithin(), headStart+callWithin), options)
		if err != nil {
			endTurn()
			u.noteTrouble(address, false, err)
			continue
		}
		pending = append(pending, a)
		changed := u.awaitAttempt(a, headStart, hurry)
		if endTurn(); changed {
			continue
		}
		u.endpoints.passOver(address)
		if !u.nodes.mayBeFirewalled(address) {
			slow++
		}
		if !hurry {
			a.abandon(errLate)
		} else if u.nodes.mayBalance(address) {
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
func (u *uplink) awaitDialTurn() (end func()) {
	if u.inHurry() {
		return func() {}
	}
	select {
	case dialTurns <- struct{}{}:
		return func() { <-dialTurns }
	case <-u.ctx.Done():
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
func (u *uplink) try(address string, within time.Duration, options []grpc.CallOption) (*attempt, error) {
	conn, err := u.pool.use(address)
	if err != nil {
		return nil, err
	}
	ctx, leave := context.WithCancelCause(u.ctx)
	a := &attempt{pool: u.pool, conn: conn, leave: leave, late: time.AfterFunc(within, func() { leave(errLate) }), decided: make(chan struct{})}
	decide := sync.OnceFunc(func() { close(a.decided) })
	u.tasks.Go(func() {
		defer signal(u.doubted)
		defer decide()
		defer conn.release()
		defer leave(nil)
		defer a.late.Stop()
		served, err := u.attachTo(ctx, a, options, func() { decide(); signal(u.doubted) })
		if u.ctx.Err() == nil {
			u.left(conn, served, err)
		}
		if a.link != nil {
			u.detached(a.link) // only now, so that the search that follows knows what has failed
		}
	})
	return a, nil
}

// awaitAttempt returns false if the head start passes and nothing has changed.
func (u *uplink) awaitAttempt(a *attempt, headStart time.Duration, hurry bool) bool {
	timer := time.NewTimer(headStart)
	defer timer.Stop()
	for {
		select {
		case <-a.decided:
			return true
		case <-timer.C:
			return false
		case <-u.doubted:
			if _, served := u.attachment(); served || !hurry && u.inHurry() {
				return true
			}
		}
	}
}

// inHurry reports whether the member must reach a node soon, to renew its lease or to release its scopes.
func (u *uplink) inHurry() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.member.hasLeaseToLose(u.clock.Now())
}
