package client

import (
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/base/copylink"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// keepJobSession is how long a session that has just been used stays open for the next job.
	keepJobSession = 2 * time.Second
	// outlastStore is how long a session goes on trying to report a result. No lease runs out while the store is down.
	outlastStore = time.Hour
	// maxJobMessages limits the messages that wait between a job session and its copy, in each direction.
	maxJobMessages = 4 * core.MaxStands
)

// jobs is the state of a client's jobs. The client's mu guards it.
type jobs struct {
	calls    map[string]*jobCall   // by scope, the call whose turn it is
	lines    map[string][]*jobCall // by scope, the calls that wait for their turn
	early    []*jobCall            // the calls that wait for their period to begin
	strays   map[string]bool       // see noteStray
	sessions []*jobSession         // only in direct mode
	opening  string                // the request id that concurrent takes share, so that they open one session
	takes    int                   // in progress
	busy     sync.WaitGroup        // counts the sessions and the takes
	unclosed error
}

// jobSession keeps a session that the service has opened for runs. It never campaigns. After a lost lease it opens
// another session, which releases the old one's scopes and reports their results.
type jobSession struct {
	holder
	link   copylink.Attachment[core.MemberMessage]
	inbox  chan core.ReplicaMessage
	outbox []core.MemberMessage

	first  core.SessionID
	ttl    time.Duration
	usedAt time.Time
	ending time.Time // when it began to close; zero while it takes runs
	late   bool      // it had a result to report then
}

// sessionsForRuns lists the sessions under which a run may begin. mu is held.
func (c *Client) sessionsForRuns() (ids []uint64) {
	if id := c.member.Session(); id != 0 {
		ids = append(ids, uint64(id))
	}
	for _, s := range c.jobs.sessions {
		if s.ending.IsZero() && s.member.Session() == s.first {
			ids = append(ids, uint64(s.first))
		}
	}
	return ids
}

// refreshSessions keeps a repeated request from naming a session that was lost meanwhile.
func (c *Client) refreshSessions(r *controlpb.TakeRunRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.Sessions = c.sessionsForRuns()
}

// holderOf returns the holder of the session of a run, and adopts that session if it is new. mu is held.
func (c *Client) holderOf(opened *controlpb.OpenSessionResponse, offered []uint64) (*holder, error) {
	id := core.SessionID(opened.GetSession())
	if i := slices.IndexFunc(c.jobs.sessions, func(s *jobSession) bool { return s.first == id }); i >= 0 {
		c.jobs.sessions[i].usedAt = time.Now()
		return &c.jobs.sessions[i].holder, nil
	}
	if c.o.Copy == nil || slices.Contains(offered, uint64(id)) {
		return &c.holder, nil
	}
	return c.adopt(opened)
}

// adopt starts to renew a new session. mu is held.
func (c *Client) adopt(opened *controlpb.OpenSessionResponse) (_ *holder, err error) {
	s := &jobSession{
		holder: holder{clock: c.clock, wake: make(chan struct{}, 1)}, inbox: make(chan core.ReplicaMessage, maxJobMessages),
		first: core.SessionID(opened.GetSession()), ttl: opened.GetTtl().AsDuration(), usedAt: time.Now(),
	}
	config := c.o.memberConfig()
	config.TTL, config.Backoff, config.Prepares = s.ttl, c.o.TTL/10, false
	config.RenewalLead = opened.GetLease().AsDuration() - opened.GetKeepaliveInterval().AsDuration()
	if s.member, err = lease.NewMember(config, c.clock.Now()); err != nil {
		return nil, err
	}
	if s.link, err = c.o.Copy.(copylink.Replica[core.MemberMessage, core.ReplicaMessage]).Attach(s.deliver); err != nil {
		return nil, err
	}
	s.member.Adopt(s.first, opened.GetRevision(), c.o.TTL)
	s.transmit = func(_ core.Time, m core.MemberMessage) {
		if !c.withholds(m) && len(s.outbox) < maxJobMessages {
			s.outbox = append(s.outbox, m)
		}
	}
	c.jobs.sessions, c.jobs.opening = append(c.jobs.sessions, s), rand.Text()
	c.jobs.busy.Go(func() { c.keep(s) })
	return &s.holder, nil
}

func (s *jobSession) deliver(m core.ReplicaMessage) {
	select {
	case s.inbox <- m:
		s.poke()
	default: // the member asks again
	}
}

// keep drives a job session until it has ended.
func (c *Client) keep(s *jobSession) {
	defer s.link.Detach()
	for pause, open := c.turnOf(s); open; pause, open = c.turnOf(s) {
		select {
		case <-s.wake:
		case <-time.After(pause):
		}
	}
}

// turnOf does what is due for a job session, and returns how long nothing will be.
func (c *Client) turnOf(s *jobSession) (pause time.Duration, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for range len(s.inbox) {
		m, now := <-s.inbox, c.clock.Now()
		s.member.Step(now, m)
		c.flushOf(&s.holder, now)
	}
	now := c.clock.Now()
	s.member.Tick(now)
	c.flushOf(&s.holder, now)
	for len(s.outbox) > 0 && s.link.Send(s.outbox[0]) {
		s.outbox = s.outbox[1:]
	}
	if c.closeIfUnused(s) {
		c.jobs.sessions = slices.DeleteFunc(c.jobs.sessions, func(other *jobSession) bool { return other == s })
		return 0, false
	}
	if pause = turnEvery; len(s.outbox) > 0 {
		pause = time.Millisecond
	}
	return max(0, min(min(s.member.Deadline(), c.watchLease(&s.holder, now)).Sub(now), pause)), true
}

// closeIfUnused reports whether the client is done with a session. While the process goes on, it tries to close it for as long as
// the lease could last, because the session may still hold a scope. mu is held.
func (c *Client) closeIfUnused(s *jobSession) bool {
	if slices.ContainsFunc(c.runs, func(r *run) bool { return r.holder == &s.holder }) {
		s.usedAt = time.Now()
		return false
	}
	if s.ending.IsZero() {
		if c.jobs.takes > 0 || !c.closing && time.Since(s.usedAt) < keepJobSession { // a take may begin a run under it
			return false
		}
		s.ending, s.late = time.Now(), s.member.Reporting("")
	}
	if s.member.Session() != 0 && !s.member.Reporting("") { // otherwise the next session must first replace the lost one, or report
		s.member.Close()
	}
	if c.closing && !s.member.Closed() && time.Since(s.ending) >= min(s.ttl, closeWithin) {
		c.jobs.unclosed = errUnclosed
		return true
	}
	return s.member.Closed() || time.Since(s.ending) >= s.ttl && (!s.late || time.Since(s.ending) >= outlastStore)
}

// closeJobSessions is part of Close. All runs must be over.
func (c *Client) closeJobSessions() error {
	c.mu.Lock()
	for h := range c.holders {
		h.poke()
	}
	c.mu.Unlock()
	c.jobs.busy.Wait()
	return c.jobs.unclosed
}
