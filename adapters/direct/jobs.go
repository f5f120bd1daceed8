package direct

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/member/copylink"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/server/jobs"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// tendEvery is how often a copy with waiting jobs checks what they need.
const tendEvery = 250 * time.Millisecond

// tendPause lets many short jobs share one such check.
const tendPause = 5 * time.Millisecond

// tendJobs publishes the tickets of the waiting jobs, and gives the connection up while they can do without it.
func (c *Copy) tendJobs(ctx context.Context) {
	defer c.publishTickets(false)
	defer c.jobs.Use(func(runqueue.Moment) { c.jobs.Queue.Clear() })
	var again <-chan time.Time
	for {
		select {
		case <-c.jobsChanged:
		case <-again:
		case <-ctx.Done():
			return
		}
		demand, poll := runqueue.Demand{}, maxStandbyPoll
		c.jobs.Use(func(at runqueue.Moment) { demand = c.jobs.Queue.Demand(at.Now) })
		if again = nil; demand.Waiting {
			again = time.After(tendEvery)
		}
		if demand.Queued {
			poll = runqueue.TicketLife / 3
		}
		// Without a usable store a take would wait for good, while only a new connection can show that the login has expired.
		c.store.conn.standBy(demand.Waiting && (!demand.Prompt || c.store.trouble() != "") && !c.hasSession(), poll)
		c.publishTickets(c.store.conn.isOpen()) // a renewal uses the connection of the latest fetch
		backoff.Sleep(ctx, tendPause)
	}
}

func (c *Copy) publishTickets(renew bool) {
	var r *store.Renew
	if c.jobs.Use(func(at runqueue.Moment) { r = c.jobs.Queue.Publication(at, renew) }); r == nil || c.store.trouble() != "" {
		return
	}
	ctx, cancel := context.WithTimeout(c.life, tidyWithin) // Close waits for this, and the call may have to connect first
	defer cancel()
	if r.Identity = c.store.identity(); c.store.conn.Do(ctx, &store.Call{Renew: r, Timeout: tidyWithin}).Status == store.OK {
		c.jobs.Use(func(runqueue.Moment) { c.jobs.Queue.Published() })
	}
}

func (c *Copy) wakeJobs() {
	select {
	case c.jobsChanged <- struct{}{}:
	default:
	}
}

// hasSession reports whether a session that this copy has renewed is still live.
func (c *Copy) hasSession() (has bool) {
	own := c.store.ownSessions()
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		has = slices.ContainsFunc(own, func(id core.SessionID) bool {
			_, live := g.Session(id)
			return live
		})
	})
	return has
}

// source is the copy as its API sees it.
type source struct {
	*host.Host
	copy *Copy
	ttl  time.Duration
}

// Jobs is part of service.JobSource.
func (s source) Jobs() (*jobs.Desk, error) {
	if err := cmp.Or(context.Cause(s.copy.life), s.copy.store.conn.lockedOut()); err != nil {
		return nil, core.Invalid("store", "the job cannot go on waiting: %v", err)
	}
	return s.copy.jobs, nil
}

// Taken is part of service.JobSource.
func (s source) Taken(core.SessionID) time.Duration { return s.ttl }

// link is the copy as its client sees it.
type link struct {
	*Copy
	jobTTL time.Duration
}

// JobTTL is part of [copylink.Copy].
func (l link) JobTTL() time.Duration { return l.jobTTL }

// Contact is part of [copylink.Copy].
func (l link) Contact() *overtime.Contact { return l.contact }

// Attach is part of [copylink.Replica].
func (l link) Attach(deliver func(core.ReplicaMessage)) (copylink.Attachment[core.MemberMessage], error) {
	at, err := l.host.Attach(deliver)
	return attachment{at, l.front}, err
}

// attachment names the actor of each command, as the API does.
type attachment struct {
	*host.Attachment
	front *front
}

// Send is part of [copylink.Attachment].
func (a attachment) Send(m core.MemberMessage) bool {
	if m.Command != nil {
		m.Command = proto.CloneOf(m.Command)
		m.Command.Actor = a.front.caller.Name
	}
	return a.Attachment.Send(m)
}
