package leadershiptest

import (
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// Member returns an SDK client on a machine named o.MemberID. The client may lead and assign any scope, and is closed with
// the test. Member overrides the options for the connection and the clock, and turns signed tokens off.
func (c *Cluster) Member(o client.Options) *client.Client {
	c.t.Helper()
	return c.inner.Member(o)
}

// Pause simulates a frozen process until [Cluster.Resume]. It cuts the member off and stops its lease clock, so
// the member does not notice that its lease ends. Its goroutines keep running, like those of a real process that
// has woken up and has not yet read the clock. A guard must refuse what they do.
func (c *Cluster) Pause(member string) {
	c.t.Helper()
	c.inner.Pause(member)
}

// Resume undoes [Cluster.Pause].
func (c *Cluster) Resume(member string) {
	c.t.Helper()
	c.inner.Resume(member)
}

// Suspend simulates a member's machine waking up after a sleep of d. Its lease clock jumps forward, but its timers
// do not.
func (c *Cluster) Suspend(member string, d time.Duration) {
	c.t.Helper()
	c.inner.Suspend(member, d)
}
