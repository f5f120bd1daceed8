package copies

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// Workload decides what members and operators do. Package sim provides the one that it also runs against a cluster.
type Workload interface {
	// Launch returns the application of a new copy, and the process that runs it, which is a copy of p. The name of the
	// process must be its member id and its exit key.
	Launch(p kernel.Process, ttl time.Duration) (Application, *kernel.Process)
	// Declare makes an operator declare the scopes.
	Declare()
	// Follow is called with the records of every entry that a server accepts, and at every sample without any.
	Follow(records []*core.Record)
}

// Application is a member with the code that uses it. Only the copy's own process calls the methods that change it.
type Application interface {
	Attach() *lease.Member
	Step(m core.ReplicaMessage)
	// Turn lets the application act, and returns the member's output, whose changes it has handled.
	Turn() lease.MemberEmission
	Close()
	// Wants reports whether the member campaigns for a scope, and does not back off from it.
	Wants(spec *logpb.ScopeSpec) bool
	// Deaf reports whether the member ignores requests to hand a scope over.
	Deaf() bool
}

// campaign attaches the copy's member, at once or when the replica is ready.
func (c *appCopy) campaign() {
	attach := func() { c.member = c.app.Attach() }
	if chance(c.Rand, 50) {
		c.onReady = attach
		return
	}
	attach()
}

// after makes the copy act in its first turn after a delay.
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
			c.app.Close()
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
	out := c.app.Turn()
	for _, m := range out.Messages {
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
		w.checkExclusive(t.Scope)
		w.noteActing(c.Name, t.Session)
		w.noteLeader(c, t)
		w.After(pick(c.Rand, 0, between(c.Rand, 0, 8*c.ttl)), func() { w.checkEffect(t) })
	case lease.ChangeLost:
		w.noteLoss(t, change.Reason)
	case lease.ChangeSessionLost:
		w.tracef("%s loses session %d: %s", c.Name, change.Session, change.Reason)
		w.checkSessionLoss(c, change)
	}
}

// holds reports whether the copy has a valid lease on a scope at this instant, even while it is paused.
func (c *appCopy) holds(scope string) (core.Token, bool) {
	if c.member == nil {
		return core.Token{}, false
	}
	return c.member.Holds(scope, c.now())
}
