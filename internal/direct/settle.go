package direct

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/wallclock"
)

// Settle waits out the leases that no running copy has ended, and reports whether it did so before ctx ended. Only a
// copy that watches a session can expire it. Without this wait, short-lived processes would take a dead leader for alive
// forever. A member also waits for the elections after a jump, for the same reason. The long lease of a job is watched
// only if the clocks say that it is over. Settle also waits until the exits that witnesses have reported are in the log.
func (c *Copy) Settle(ctx context.Context) bool {
	overdue, longest := c.overdue()
	exits, watch := c.store.exitKeys(), c.status().NextOverdue
	if end, ok := ctx.Deadline(); ok && time.Until(end) < watch {
		watch = 0 // the caller has a better use for its time
	}
	longest = max(longest, watch)
	ctx, cancel := context.WithTimeout(ctx, longest+longest/2+time.Second)
	defer cancel()
	pauses, began, told := backoff.Policy{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}, time.Now(), false
	for attempt, changed := 1, c.host.Changed(); !c.settled(overdue, exits, watch); attempt, changed = attempt+1, c.host.Changed() {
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
	return c.status().NextOverdue == 0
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

// settled removes the sessions that have ended or were renewed, and reports whether nothing is left to wait for. That
// includes the overdue jobs that can be ended within about the time watch.
func (c *Copy) settled(overdue map[core.SessionID]uint64, exits []string, watch time.Duration) (is bool) {
	c.host.View(func(g *registry.Registry, status replica.Status) {
		maps.DeleteFunc(overdue, func(id core.SessionID, number uint64) bool {
			s, live := g.Session(id)
			return !live || core.IsJobLease(s.TTL) && !status.Busy || c.store.renewal(id).Number > number
		})
		watching := status.NextOverdue > 0 && status.NextOverdue <= watch+watch/2
		exiting := slices.ContainsFunc(exits, func(key string) bool { return len(g.WitnessedSessions(key)) > 0 })
		is = len(overdue) == 0 && !watching && !exiting && (g.Wait() == 0 || c.Client.MemberID() == "")
	})
	return is
}
