package client

import (
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// How long a client waits for what. Times that follow from the TTL are the functions below.
const (
	callWithin   = 3 * time.Second // one call of one node
	answerWithin = time.Second     // a node's answer to the member, while it has no lease
	signWithin   = 2 * time.Second // one request for a signed token, where the lease lasts longer
	closeWithin  = 5 * time.Second // the end of the session, where the lease lasts longer

	// Pauses after failures in a row double between these.
	minCallPause, maxCallPause = 50 * time.Millisecond, time.Second       // rounds in which no node served
	minSignPause, maxSignPause = 200 * time.Millisecond, 10 * time.Second // requests for a signed token
	// The member is not elected for a scope so long after its function failed, or returned within minRest.
	minRest, maxRest = 200 * time.Millisecond, 30 * time.Second
	// maxRetryAfter bounds how long a node can keep the client away.
	maxRetryAfter = 30 * time.Second

	// resignationPoll is how often a drain checks whether its scopes have been released.
	resignationPoll = 5 * time.Millisecond
	// turnEvery bounds how late a client notices that the machine was suspended, where no timer counts that time.
	turnEvery = 250 * time.Millisecond
	// longestSleep is how long a client sleeps if nothing is due.
	longestSleep = time.Hour
	// learnEvery is how often a client asks which nodes there are.
	learnEvery = time.Minute
	// explainEvery is how often this process finds out what it waits for. With a question that
	// lasts as long nobody waits for two seconds without a word.
	explainEvery = 900 * time.Millisecond
	// askEach bounds how often a process asks who leads what it waits for: a thousand of them
	// must cost the nodes next to nothing.
	askEach = 250 * time.Millisecond
)

// attachWithin bounds an attempt to attach. With a long lease it is longer: thousands that gave up and began anew
// would keep each other from ever being served.
func (o *Options) attachWithin() time.Duration { return min(max(o.TTL, callWithin), 30*time.Second) }

// attachPauses are the first and the longest pause after rounds in which no node served the member.
func (o *Options) attachPauses() (first, longest time.Duration) {
	return o.TTL / 20, max(o.TTL/4, maxCallPause)
}

// deadAfter is how long a connection may be silent.
func (o *Options) deadAfter() time.Duration {
	return max(transport.DefaultDeadAfter, o.attachWithin()/4)
}

// patience is how long a node may take to answer before another is called: TTL/5, at most 1 s, and
// more where answers take long, up to 2/5 of the TTL. Then nodes or this machine have too much to
// do, and one more connection costs them more than many answers.
func (u *uplink) patience() time.Duration {
	slowest := time.Duration(u.slowest.Load())
	if u.ttl() < time.Second { // answers usually wait for a heartbeat, and adding that time would leave too little for a handshake
		return min(max(u.ttl()/5, slowest*3/2), u.ttl()*2/5)
	}
	return min(min(u.ttl()/5, time.Second)+slowest, u.ttl()*2/5)
}

// silentAfter is how long the node that is attached to may take to answer a message. mu is held.
func (u *uplink) silentAfter(now core.Time, m core.MemberMessage) time.Duration {
	patience := u.patience()
	if m.Keepalive != nil && m.Keepalive.Number > 1 && u.link.answered { // nobody waits for it, and a long lease has time
		patience = max(patience, core.KeepaliveInterval(u.ttl()))
	}
	if !u.member.hasLeaseToLose(now) {
		return max(patience+u.link.jitter, answerWithin)
	}
	return patience + u.link.jitter
}

// headStart is how long a node has to welcome the member before the next is called. It doubles with each of the
// slow attempts before it. An address that may be firewalled gets the shortest time.
func (u *uplink) headStart(hurry, mayBeFirewalled bool, slow int) time.Duration {
	first := min(max(u.patience()/2, u.ttl()/10), callWithin)
	switch {
	case hurry && mayBeFirewalled:
		return first / 4
	case hurry:
		return backoff.Policy{First: first, Max: callWithin}.Delay(slow + 1)
	case mayBeFirewalled:
		return callWithin
	}
	limit := u.o.attachWithin()
	least := backoff.Policy{First: max(limit/4, callWithin), Max: max(limit, 2*callWithin)}.Delay(slow + 1)
	return least + rand.N(least/2) //nolint:gosec // spreads the retries of members that started together
}

// retryPause is about first, doubled with every further attempt, at most limit.
func retryPause(first, limit time.Duration, attempt int) time.Duration {
	return backoff.Jitter(backoff.Policy{First: first, Max: limit}.Delay(attempt))
}
