package sim

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
)

// pauses holds what one incarnation of a member has done, by its own clock, for [check.KeptBackoffProperty].
type pauses struct {
	config     lease.MemberConfig
	openedAt   core.Time
	lostBefore bool
	sentAt     map[string]core.Time // by request id, on the current connection
	attached   bool                 // in this step, whose output may hold a request for the old connection and for the new
}

// checkPauses checks, after a member's step, the pause before it repeats a request or replaces a lost session.
func (w *World) checkPauses(m *member, now core.Time, out *lease.MemberEmission) {
	p, ttl := &m.pauses, m.pauses.config.TTL
	for _, sent := range out.Messages {
		if id := sent.Command.GetRequestId(); id != "" {
			if at, repeated := p.sentAt[id]; repeated && !p.attached && now.Sub(at) < min(ttl/5, sec) {
				w.checks.failf(check.KeptBackoffProperty, "", "%s repeats request %s after only %v", m.processName(), id, now.Sub(at))
			}
			p.sentAt[id] = now
		}
	}
	p.attached = false
	for i := range out.Changes {
		switch kind := out.Changes[i].Kind; {
		case kind == lease.ChangeSessionOpened:
			p.openedAt = now
		case kind == lease.ChangeSessionLost && !m.core.Closed():
			first := cmp.Or(p.config.Backoff, ttl/10)
			least, most := first, first
			if p.lostBefore && now.Sub(p.openedAt) < 10*ttl {
				least, most = max(first, ttl/2), max(first, ttl)
			}
			if pause := m.core.Deadline().Sub(now); pause < least || pause > most {
				w.checks.failf(check.KeptBackoffProperty, "", "%s replaces its lost session after %v, but must wait for %v to %v",
					m.processName(), pause, least, most)
			}
			p.lostBefore = true
		}
	}
}

// failedCall is a write or a check that the external store has failed, and when the replica learned that.
type failedCall struct {
	pendingCall
	learnedAt core.Time
}

// checkRetryPause checks that a replica leaves a failing store alone for a moment before it makes the same kind of call.
func (m *monitor) checkRetryPause(c *corestore.Call) {
	s := &m.sightings
	s.failed = slices.DeleteFunc(s.failed, func(f failedCall) bool {
		pause := m.config.HeartbeatInterval / 4
		if f.Checkpoint != nil {
			pause = 2 * m.config.ElectionTimeout
		}
		return m.now.Sub(f.learnedAt) >= pause || f.mark.GetGeneration() != m.disk.mark.GetGeneration()
	})
	for _, f := range s.failed {
		if bothSet(f.Append, c.Append) || bothSet(f.Confirm, c.Confirm) || bothSet(f.Publish, c.Publish) || bothSet(f.Checkpoint, c.Checkpoint) {
			m.broke(check.KeptBackoffProperty, "repeats call %d only %v after the store has failed it", f.ID, m.now.Sub(f.learnedAt))
		}
	}
}

func bothSet[T any](a, b *T) bool { return a != nil && b != nil }
