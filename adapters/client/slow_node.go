package client

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// This file tells a slow node from a dead one. A member that leaves a slow node costs the cluster a handshake and a full view, and
// hundreds of them would keep it slow.

// noteOverload takes a node's notice that the cluster has become overloaded, or no longer is.
func (u *uplink) noteOverload(l *link, overloaded bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if l.overloaded = overloaded; l == u.link && l.silent && u.clock.Now() < l.doubtAt() {
		l.silent = false
		signal(u.doubted)
	}
	u.member.poke()
}

// hasRequest reports whether an overloaded node is still working on a request, so that repeating it would only add to the load.
// Otherwise the caller must send the request. mu is held.
func (l *link) hasRequest(now core.Time, id string) bool {
	if !l.overloaded {
		l.unanswered = nil
		return false
	}
	if sent, waits := l.unanswered[id]; waits && now.Sub(sent) < callWithin {
		return true
	}
	if l.unanswered == nil || len(l.unanswered) >= maxUnsent {
		l.unanswered = map[string]core.Time{}
	}
	l.unanswered[id] = now
	return false
}

// doubtAt returns when to look for another node. One that has cost a session gets no extra time, because it may be further behind than
// the others. mu is held.
func (l *link) doubtAt() core.Time {
	if l.overloaded && !l.failedSession && l.silentAt != core.Never {
		return l.silentAt.Add(callWithin)
	}
	return l.silentAt
}

// connectFor is how long a connection to a node's own address is kept without any answer. Its transport redials by itself.
const connectFor = 30 * time.Second

// timedOut records that a user of conn has stopped waiting for an answer.
func (c *caller) timedOut(conn *connection) {
	switch balanced := c.nodes.mayBalance(conn.address); {
	case !balanced && !conn.answered.Load() && !c.nodes.mayBeFirewalled(conn.address):
		conn.expiry.Do(func() { time.AfterFunc(connectFor, conn.retireIfUnanswered) })
	case !c.stillDelivers(conn, balanced):
		conn.retire()
	}
}

func (c *connection) retireIfUnanswered() {
	if !c.answered.Load() {
		c.retire()
	}
}

// stillDelivers reports whether a timeout is more likely due to a slow node than to the connection. Behind a load balancer a new
// connection may reach a better node, so less silence is tolerated.
func (c *caller) stillDelivers(conn *connection, balanced bool) bool {
	if heard := conn.heardAt.Load(); heard != nil {
		conn.pool.mu.Lock()
		woken := conn.wokenAt
		conn.pool.mu.Unlock()
		if time.Since(*heard) < answerWithin/2 || !balanced && min(time.Since(*heard), time.Since(woken)) < callWithin+answerWithin {
			return true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	link := c.link()
	return link.conn == conn && link.healthy // renewals of a long lease are rare
}
