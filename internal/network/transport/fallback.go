package transport

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// This file decides between a channel's two protocols.

// Downgrade is the option of a call that uses HTTP/2 at once, if its channel has a choice. A member notices sooner than QUIC that
// answers are missing.
type Downgrade struct{ grpc.EmptyCallOption }

// choose returns the connection for a call, or nil for HTTP/2.
func (c *Channel) choose(ctx context.Context, downgrade bool) *quicConn {
	switch {
	case c.o.Prefer == OnlyHTTP3:
		return c.quic.get(ctx)
	case downgrade:
		c.quic.doubt()
		return nil
	}
	if conn := c.quic.get(ctx); conn != nil || ctx.Err() != nil {
		return conn
	}
	if attempt := c.quic.firstAttempt(); attempt != nil {
		c.race(ctx, attempt)
	}
	conn, _ := c.quic.look()
	return conn
}

// race connects over TCP, and returns when that or the QUIC attempt has succeeded or failed. TCP needs more round trips, so with a slow
// or distant server, a call that waited only for TCP could time out beside a working QUIC connection.
func (c *Channel) race(ctx, attempt context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(attempt, cancel)()
	for state := c.tcp.GetState(); state == connectivity.Idle || state == connectivity.Connecting; state = c.tcp.GetState() {
		if c.tcp.Connect(); !c.tcp.WaitForStateChange(ctx, state) {
			return
		}
	}
}

// firstAttempt returns a context that ends with the dial under way. It returns nil if there is none, or if it is a retry.
func (p *quicPath) firstAttempt() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.attempt == nil || p.failures > 0 {
		return nil
	}
	return p.dialing
}

var errOvertaken = errors.New("the handshake over TCP was faster")

// yieldToTCP is called before a TLS handshake over TCP, and its result afterwards. No attempt begins in between.
// If TCP has won, a late attempt is abandoned, because an unused connection costs pings.
func (p *quicPath) yieldToTCP() (done func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overTCP++
	return func(err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.overTCP--
		select {
		case <-p.attempt:
			if err == nil {
				p.abandon(errOvertaken)
			}
		default:
		}
	}
}

// doubt sends calls to HTTP/2 until the connection has received another packet. Without a connection, it counts as a failed attempt.
func (p *quicPath) doubt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil && p.conn.Context().Err() == nil {
		p.conn.doubtedAt = p.conn.quic.ConnectionStats().PacketsReceived
		return
	}
	if p.failures == 0 {
		p.failures, p.retry = 1, time.Now().Add(minQUICRetry)
	}
}

// forgetDecline is called when TCP cannot connect. HTTP/3 may then be the only way to the server, or the server
// has declined because it was stopping. So the next attempt is not delayed, and cannot be declined.
func (p *quicPath) forgetDecline() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.declinedUntil) {
		p.declinedUntil = time.Time{}
		p.insists.Store(true)
	}
}
