package copies

import (
	"errors"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	jobScope = "backup/nightly"
	// workWithin bounds the run of a job, and the time that a service needs to release a scope.
	workWithin = 400 * ms
)

// campaign attaches the copy's member. The name of the copy is its member id and its exit key.
func (c *appCopy) campaign(sel *logpb.Selector) {
	attach := func() {
		var err error
		c.member, err = lease.NewMember(lease.MemberConfig{
			MemberID: c.Name, Instance: c.Name, TTL: c.ttl, Seed: c.Rand.Uint64(), Manual: true,
			Labels: map[string]string{registry.ExitDigestLabel: registry.ExitDigest(c.Name)},
		}, c.now())
		must(err)
		must(c.member.Stand(sel, 0))
	}
	if chance(c.Rand, 50) {
		c.onReady = attach
		return
	}
	attach()
}

// after makes the application act in its first turn after a delay.
func (c *appCopy) after(d time.Duration, act func()) {
	c.w.After(d, func() {
		c.acts = append(c.acts, act)
		c.Arrived()
	})
}

// leave begins an orderly exit.
func (c *appCopy) leave() {
	if c.leaving {
		return
	}
	c.leaving, c.onReady = true, nil
	c.after(exitWithin, func() { c.gaveUp = true })
	c.after(0, func() {
		if c.member != nil {
			c.seen.abandons = c.member.Session() == 0
			c.member.Close()
		}
	})
}

// runApplication is the part of a turn that belongs to the application and its member.
func (c *appCopy) runApplication() {
	acts := c.acts
	c.acts = nil
	if c.onReady != nil && c.replica.Status().Ready {
		acts, c.onReady = slices.Insert(acts, 0, c.onReady), nil
	}
	for _, act := range acts {
		act()
	}
	if c.member == nil {
		return
	}
	c.member.Tick(c.now())
	out := c.member.TakeOutput()
	for _, m := range out.Messages {
		for _, stand := range m.Command.GetOpenSession().GetStands() {
			stand.Declare = c.role == job // as the host allows it
		}
		c.inbox = append(c.inbox, log.Input{Member: &log.MemberInput{Conn: 1, Message: m}})
	}
	for i := range out.Changes {
		c.changed(&out.Changes[i])
	}
}

func (c *appCopy) changed(change *lease.MemberChange) {
	w, t := c.w, change.Token
	switch change.Kind {
	case lease.ChangeGained:
		w.tracef("%s gains %s under fence %d", c.Name, t.Scope, t.Fence)
		w.checkExclusive(t.Scope)
		w.noteLeader(t.Scope)
		w.After(pick(c.Rand, 0, between(c.Rand, 0, 8*c.ttl)), func() { w.checkEffect(t) })
		if c.role == job {
			c.runJob(t)
		}
	case lease.ChangeLost:
		w.tracef("%s loses %s under fence %d: %s", c.Name, t.Scope, t.Fence, change.Reason)
		if change.Reason == lease.ReasonInsisted {
			w.probe("evicted")
		}
	case lease.ChangeAsked:
		w.probe("asked for " + change.Ask.Reason)
		c.after(between(c.Rand, 0, workWithin), func() { c.member.GiveUp(t.Scope, t.Fence) })
	case lease.ChangeSessionLost:
		w.tracef("%s loses session %d: %s", c.Name, change.Session, change.Reason)
		w.checkSessionLoss(c, change)
	case lease.ChangeFinished:
		if change.Reason == "" {
			w.noteRecorded(c, t.Fence)
		}
		c.leave()
	}
}

// runJob runs the copy's key, unless it is completed. One run in four fails.
func (c *appCopy) runJob(t core.Token) {
	begin := &logpb.BeginRun{Session: uint64(t.Session), Scope: t.Scope, Fence: t.Fence, Key: c.key}
	c.request(&logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: begin}}, func(r *core.Result) {
		c.w.checkRun(c, t.Fence, r)
		if r.Code != "" || r.Completed {
			c.leave()
			return
		}
		c.after(between(c.Rand, 0, workWithin), func() {
			failure := pick(c.Rand, nil, nil, nil, errors.New("the work failed"))
			if failure == nil {
				c.w.noteSuccess(c, t.Fence)
			}
			c.member.Finish(t.Scope, t.Fence, failure)
		})
	})
}

// holds reports whether the copy has a valid lease on a scope at this instant, even while it is paused.
func (c *appCopy) holds(scope string) (core.Token, bool) {
	if c.member == nil {
		return core.Token{}, false
	}
	return c.member.Holds(scope, c.now())
}
