package client

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// Waking up costs a node several times as much as a keepalive does. So members send their keepalives at round times of the wall
// clock, and those with synchronized clocks arrive together. A keepalive only ever leaves early for this, so a wrong wall clock
// cannot cost a lease.

const (
	// maxSlot bounds a burst to the keepalives that are due in this time.
	maxSlot = 100 * time.Millisecond
	// slotTolerance keeps a member whose timer is a little fast from moving to the previous slot.
	slotTolerance = time.Millisecond
)

// alignedInterval returns how long after a keepalive at the time sent the next one should leave.
func alignedInterval(sent time.Time, interval time.Duration) time.Duration {
	slot := interval / ((interval + maxSlot - 1) / maxSlot)
	late := sent.Sub(sent.Add(slotTolerance).Truncate(slot))
	return interval - min(max(late, 0), interval/4) // Member.RenewEarly allows no more
}

// planKeepalive must be called when a keepalive leaves. mu is held.
func (s *session) planKeepalive(now core.Time) {
	if _, machine := s.clock.(*clock.Clock); machine { // another clock need not run like the wall clock
		s.alignAt = now.Add(alignedInterval(time.Now(), core.KeepaliveInterval(s.ttl())))
	}
}

// alignKeepalive makes the next keepalive due if its slot has come. mu is held.
func (s *session) alignKeepalive(now core.Time) {
	if now >= s.alignAt {
		s.alignAt = core.Never
		s.own.member.RenewEarly(now)
	}
}
