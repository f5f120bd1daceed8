package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// In direct mode, jobs campaign in sessions of their own. Such a session can have a longer lease than the client's other
// scopes, and it is closed when no job needs it. Each is that of an inner client with the same name and witness.

// keepJobSession is how long a session that has just been used stays open for the next job.
const keepJobSession = 2 * time.Second

// jobSessions are the inner clients. The outer client's mu guards them.
type jobSessions struct {
	byTTL      map[time.Duration]*jobSession // 0: the outer client's TTL
	closing    int
	closers    sync.WaitGroup
	standingBy map[string]Waiting // by scope
}

type jobSession struct {
	*Client
	users int
	idle  *time.Timer
}

// jobTTL returns the TTL of the session for a job, or 0 for the client's own. A caller that cannot wait for a long lease
// must not take one, or its own crash would keep its next calls out.
func (c *Client) jobTTL(ctx context.Context, scope Scope) time.Duration {
	ttl := c.o.Copy.JobTTL()
	if deadline, limited := ctx.Deadline(); scope.NoWait || limited && time.Until(deadline) < ttl+ttl/5 {
		return 0
	}
	return ttl
}

// joinJobSession returns the client through which a job campaigns. The caller must call leave, and say whether another job
// is likely to follow.
func (c *Client) joinJobSession(ttl time.Duration, scope Scope) (inner *Client, leave func(keep bool), err error) {
	sel, err := scope.selector()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || c.closing || ttl == 0 && c.started || c.runFor(sel) != nil || c.manual.index(sel) >= 0 {
		return c, func(bool) {}, nil // its own session will do, or it refuses the job
	}
	s := c.jobs.byTTL[ttl]
	if s == nil {
		if inner, err = c.newInner(ttl); err != nil {
			return nil, nil, err
		}
		s = &jobSession{Client: inner}
		c.jobs.byTTL[ttl] = s
		c.linkWitness()
		c.tellCopy()
	}
	s.users++
	stopTimer(s.idle)
	return s.Client, func(keep bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if s.users--; !keep {
			c.closeIfUnused(ttl, s)
		} else if s.users == 0 && !c.closing {
			s.idle = time.AfterFunc(keepJobSession, func() {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.closeIfUnused(ttl, s)
			})
		}
	}, nil
}

// newInner returns a client whose margin and pauses follow the outer client's TTL, however long its lease is.
func (c *Client) newInner(ttl time.Duration) (*Client, error) {
	o := c.o
	o.Copy, o.AfterClose, o.Witness, o.RaiseTTL = nil, nil, "", false // its labels already name the outer client's exit key
	inner, err := NewWithDial(o)
	if err == nil {
		inner.outerStopping = c.stopping
		inner.raisedTTL.Store(int64(inner.member.RaiseTTL(inner.clock.Now(), ttl)))
	}
	return inner, err
}

// closeIfUnused closes a job session in the background. mu is held.
func (c *Client) closeIfUnused(ttl time.Duration, s *jobSession) {
	if s.users > 0 || c.jobs.byTTL[ttl] != s || c.closing {
		return
	}
	delete(c.jobs.byTTL, ttl)
	c.jobs.closing++
	c.jobs.closers.Go(func() {
		if err := s.Close(); err != nil {
			c.logger.Warn("cannot close the session of a job", "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.jobs.closing--
		c.tellCopy()
	})
}

// closeJobSessions is part of Close, which must have begun.
func (c *Client) closeJobSessions() error {
	c.mu.Lock()
	sessions := slices.Collect(maps.Values(c.jobs.byTTL))
	for _, s := range sessions {
		stopTimer(s.idle)
	}
	c.mu.Unlock()
	errs := make([]error, len(sessions))
	for i, s := range sessions {
		c.jobs.closers.Go(func() { errs[i] = s.Close() })
	}
	c.jobs.closers.Wait()
	return errors.Join(errs...)
}

// inners returns the clients of the open job sessions.
func (c *Client) inners() (all []*Client) {
	if c.o.Copy == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.jobs.byTTL {
		all = append(all, s.Client)
	}
	return all
}

// tellCopy reports whether the client stands by. mu is held.
func (c *Client) tellCopy() {
	if c.o.Copy != nil {
		c.o.Copy.StandBy(len(c.jobs.standingBy) > 0 && len(c.jobs.byTTL)+c.jobs.closing == 0 && !c.started)
	}
}

// outlastOutage returns when done is signalled, if this is an inner client that is closed while its process goes on. A
// session that it abandoned could hold a job's scope for minutes.
func (c *Client) outlastOutage(done chan struct{}) {
	if c.outerStopping == nil {
		return
	}
	select {
	case <-done:
		signal(done)
	case <-c.outerStopping:
	case <-time.After(c.ttl()):
	}
}
