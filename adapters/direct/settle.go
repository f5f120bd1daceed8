package direct

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// Settlement is the wait of a new copy for the leases that no running copy has ended. Only a copy that watches a session can
// expire it, so without that wait, short-lived processes would take a dead leader for alive forever. A member also waits for the
// elections after a jump, for the same reason. The long lease of a job is watched only if the clocks say that it is over. The
// wait also lasts until the exits that witnesses have reported are in the log. It is safe for concurrent use.
type Settlement struct {
	copy     *Copy
	suspects map[core.SessionID]suspect
	exits    []string
	watch    time.Duration // the overdue jobs that can be ended within about this time count
	ends     time.Time
	tell     func()
}

// suspect is a session as the copy found it.
type suspect struct {
	number  uint64 // of its renewal
	expired bool   // by the wall clocks
}

// Settle waits for a whole [Settlement], and reports whether no overdue lease is left.
func (c *Copy) Settle(ctx context.Context) bool {
	if c.Outdated() { // this copy cannot end any lease
		return true
	}
	s := c.NewSettlement(ctx)
	return s.Await(ctx, "") && s.settled("") && c.status().NextOverdue == 0
}

// NewSettlement begins a settlement. It leaves out the overdue jobs that cannot be ended before the deadline of ctx.
func (c *Copy) NewSettlement(ctx context.Context) *Settlement {
	s := &Settlement{copy: c, suspects: map[core.SessionID]suspect{}, exits: c.store.exitKeys(), watch: c.status().NextOverdue}
	if end, ok := ctx.Deadline(); ok && time.Until(end) < s.watch {
		s.watch = 0 // the caller has a better use for its time
	}
	longest := s.watch
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		longest = max(longest, g.LongestServiceLease())
		for _, session := range g.State().Sessions {
			id := core.SessionID(session.Id)
			r := c.store.renewal(id)
			heard := time.Unix(0, max(r.WallNs, session.ResponsiveSinceNs)) // a new session may have no renewal yet
			s.suspects[id] = suspect{r.Number, wallclock.Now(c.clock).Sub(heard) > time.Duration(session.TtlNs)}
		}
	})
	s.ends = time.Now().Add(longest + longest/2 + time.Second)
	s.tell = sync.OnceFunc(func() {
		c.logger.Info("waiting for old leases to end, because a copy was killed or the store restarted", "ttl", longest)
	})
	return s
}

// Await waits for the leader of one scope, or of all if scope is empty. It returns false if ctx ends first.
func (s *Settlement) Await(ctx context.Context, scope string) bool {
	limited, cancel := context.WithDeadline(ctx, s.ends)
	defer cancel()
	host, pauses, began := s.copy.host, backoff.Policy{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}, time.Now()
	for attempt, changed := 1, host.Changed(); s.Pending(scope); attempt, changed = attempt+1, host.Changed() {
		if time.Since(began) > time.Second/2 {
			s.tell()
		}
		select {
		case <-changed:
		case <-time.After(pauses.Delay(attempt)):
			_ = host.ReadBarrier(limited) // reads the renewals again; the store logs its failures
		case <-limited.Done():
			return ctx.Err() == nil
		}
	}
	return true
}

// Pending reports whether [Settlement.Await] would wait.
func (s *Settlement) Pending(scope string) bool {
	return time.Now().Before(s.ends) && !s.settled(scope)
}

// blocksOthers reports whether a dead session would mislead a caller: as a leader, as a worker whose shard count binds its set, or
// as a candidate in a tool's list.
func blocksOthers(s registry.SessionStatus, tool bool) bool {
	return s.Led > 0 || slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool {
		_, count := shardset.Joined(st.Selector)
		return tool || count > 0
	})
}

// settled reports whether nothing is left to wait for.
func (s *Settlement) settled(scope string) (is bool) {
	c, tool := s.copy, s.copy.Client.MemberID() == ""
	c.host.View(func(g *registry.Registry, status replica.Status) {
		leader, _ := g.Token(scope)
		watching := status.NextOverdue > 0 && status.NextOverdue <= s.watch+s.watch/2
		for id, was := range s.suspects {
			session, _ := g.Session(id)
			matters := id == leader.Session || scope == "" && blocksOthers(session, tool)
			if matters && c.store.renewal(id).Number <= was.number &&
				(was.expired && (!core.IsJobLease(session.TTL) || status.Busy) || watching && g.OnlyRunsJobs(id)) {
				return
			}
		}
		exiting := slices.ContainsFunc(s.exits, func(key string) bool { return len(g.WitnessedSessions(key)) > 0 })
		is = !exiting && (g.Wait() == 0 || tool)
	})
	return is
}
