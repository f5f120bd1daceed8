package leadershiptest

import (
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testcluster"
)

// Member returns an SDK client on a machine named o.MemberID. The client may lead and assign any scope, and is closed with
// the test. Member overrides the options for the connection and the clock, and turns signed tokens off.
func (c *Cluster) Member(o client.Options) *client.Client {
	c.t.Helper()
	if err := core.CheckMemberID("MemberID", o.MemberID); err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	c.clocks.LoadOrStore(o.MemberID, &testcluster.Clock{})
	o.Clock = c.clockOf(o.MemberID)
	return c.inner.Connect(o.MemberID, testcluster.Certificate(c.inner.Authority.IssueMember(o.MemberID)), o)
}

func (c *Cluster) clockOf(member string) *testcluster.Clock {
	c.t.Helper()
	found, ok := c.clocks.Load(member)
	if !ok {
		c.t.Fatalf("leadershiptest: unknown member %q; create it with Cluster.Member first", member)
	}
	return found.(*testcluster.Clock)
}

// Pause simulates a frozen process until [Cluster.Resume]. It cuts the member off and stops its lease clock, so
// the member does not notice that its lease ends. Its goroutines keep running, like those of a real process that
// has woken up and has not yet read the clock. A guard must refuse what they do.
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

// Suspend simulates a member's machine waking up after a sleep of d. Its lease clock jumps forward, but its timers
// do not.
func (c *Cluster) Suspend(member string, d time.Duration) {
	c.t.Helper()
	c.clockOf(member).Sleep(d)
}
