package client

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// Stats describes the lease of a [Client]. Package clientmetrics exports it to Prometheus.
type Stats struct {
	// Renewals is how often the lease was granted or extended.
	Renewals uint64
	// SinceRenewal is the time since that last happened, or 0 if it never has.
	SinceRenewal time.Duration
	// LeasesLost is how often the lease ran out, or the cluster ended the session, while the process led something.
	// A lease counts as lost [Options.Margin] before its end, when the contexts of [Client.Run] end.
	LeasesLost uint64
}

// Stats returns the current figures. It makes no call.
func (c *Client) Stats() Stats { return c.runner.stats() }

func (rn *runner) stats() Stats {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	s := Stats{Renewals: rn.leases.renewals, LeasesLost: rn.leases.lost}
	if s.Renewals > 0 {
		s.SinceRenewal = rn.clock.Now().Sub(rn.leases.renewedAt)
	}
	return s
}

type leaseStats struct {
	renewals, lost uint64
	renewedAt      core.Time
}

// seenLease is a holder's lease at the last observation.
type seenLease struct {
	until   core.Time
	leading bool
	changed chan struct{} // closed when until moves; nil while nobody waits for that
}

func (s *seenLease) nextChange() chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// observeLease updates the figures after every step of the member. mu is held.
func (rn *runner) observeLease(h *holder, now core.Time, changes []lease.MemberChange) {
	s, until := &rn.leases, h.member.Until(now)
	ended := slices.ContainsFunc(changes, func(change lease.MemberChange) bool { return change.Kind == lease.ChangeSessionLost })
	if h.seen.leading && (ended || h.seen.until.Sub(now) <= rn.o.Margin) {
		s.lost++
	}
	if until > max(h.seen.until, now) {
		s.renewals, s.renewedAt = s.renewals+1, now
	}
	if h.seen.changed != nil && until != h.seen.until {
		close(h.seen.changed)
		h.seen.changed = nil
	}
	h.seen.until, h.seen.leading = until, h.member.Leads(now) && until.Sub(now) > rn.o.Margin
}
