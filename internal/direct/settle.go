package direct

import (
	"context"
	"maps"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/wallclock"
)

// Settle waits out the leases that no running copy has ended, and reports whether it did so before ctx ended. Only a
// copy that watches a session for a whole TTL can expire it. Without this wait, short-lived processes would take a
// dead leader for alive forever. A member also waits for the elections after a jump, for the same reason. The long
// lease of a job is not waited out: it ends now if an earlier copy on this host saw it long enough ago.
func (c *Copy) Settle(ctx context.Context) bool {
	overdue, longest := c.overdue()
	ctx, cancel := context.WithTimeout(ctx, longest+longest/2+time.Second)
	defer cancel()
	pauses, began, told := backoff.Policy{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}, time.Now(), false
	for attempt, changed := 1, c.host.Changed(); !c.settled(overdue); attempt, changed = attempt+1, c.host.Changed() {
		if !told && time.Since(began) > time.Second/2 {
			c.logger.Info("waiting for old leases to end, because a copy was killed or the store restarted", "ttl", longest)
			told = true
		}
		select {
		case <-changed:
		case <-time.After(pauses.Delay(attempt)):
			_ = c.host.ReadBarrier(ctx) // reads the renewals again; the store logs its failures
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// overdue returns the renewal numbers of the sessions that look expired by the wall clocks, and the longest lease.
func (c *Copy) overdue() (numbers map[core.SessionID]uint64, longest time.Duration) {
	numbers = map[core.SessionID]uint64{}
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		longest = g.LongestServiceLease()
		for _, s := range g.Sessions() {
			if r := c.store.renewal(s.ID); wallclock.Now(c.clock).Sub(time.Unix(0, r.WallNs)) > s.TTL {
				numbers[s.ID] = r.Number
			}
		}
	})
	return numbers, longest
}

// settled removes the sessions that have ended or were renewed, and reports whether nothing is left to wait for.
func (c *Copy) settled(overdue map[core.SessionID]uint64) (is bool) {
	c.host.View(func(g *registry.Registry, status replica.Status) {
		maps.DeleteFunc(overdue, func(id core.SessionID, number uint64) bool {
			s, live := g.Session(id)
			return !live || core.IsJobLease(s.TTL) && !status.Busy || c.store.renewal(id).Number > number
		})
		is = len(overdue) == 0 && (g.Wait() == 0 || c.Client.MemberID() == "")
	})
	return is
}
