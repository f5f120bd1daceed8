package testcluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Member returns a client with a member's certificate, on a machine named o.MemberID. The clients of a machine share a [Clock].
func (c *Cluster) Member(o client.Options) *client.Client {
	c.t.Helper()
	if err := core.CheckMemberID("MemberID", o.MemberID); err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	c.clocks.LoadOrStore(o.MemberID, &Clock{})
	o.Clock = c.clockOf(o.MemberID)
	return c.Connect(o.MemberID, Certificate(c.Authority.IssueMember(o.MemberID)), o)
}

func (c *Cluster) clockOf(member string) *Clock {
	c.t.Helper()
	found, ok := c.clocks.Load(member)
	if !ok {
		c.t.Fatalf("leadershiptest: unknown member %q; create it with Cluster.Member first", member)
	}
	return found.(*Clock)
}

// Pause cuts a member off and stops its lease clock, until [Cluster.Resume].
func (c *Cluster) Pause(member string) {
	c.t.Helper()
	c.clockOf(member).Stop()
	c.Cut(member)
}

// Resume undoes [Cluster.Pause].
func (c *Cluster) Resume(member string) {
	c.t.Helper()
	c.clockOf(member).Go()
	c.Heal(member)
}

// Suspend moves a member's lease clock forward by d, but not its timers.
func (c *Cluster) Suspend(member string, d time.Duration) {
	c.t.Helper()
	c.clockOf(member).Sleep(d)
}

// Transfer repeats a request to hand a scope over to a member until the registry accepts it, and then waits for that member to lead.
func (c *Cluster) Transfer(scope string, to *client.Client) client.Token {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), Patience)
	defer cancel()
	c.Await(fmt.Sprintf("%s to have a leader, and %s to stand for it", scope, to.MemberID()), func() bool {
		_, err := c.Registry().Transfer(ctx, &controlpb.TransferRequest{RequestId: rand.Text(), Scope: scope, ToMember: to.MemberID()})
		return err == nil
	})
	return c.AwaitLeader(scope, to)
}

// AwaitLeader advances time until a member leads a scope and all goroutines are blocked.
func (c *Cluster) AwaitLeader(scope string, member *client.Client) (t client.Token) {
	c.t.Helper()
	c.Await(fmt.Sprintf("%s to lead %s", member.MemberID(), scope), func() (leads bool) {
		t, leads = member.Holds(scope)
		return leads
	})
	return t
}
