// Package load measures how long renewals wait on a node, and reports that together with the node's bulk work.
package load

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	// sweepEvery is how often the meter asks why renewals still wait. It asks only about those that are at least this old.
	sweepEvery = 100 * time.Millisecond
	// usualWait is never late, however short the TTL. A renewal on an idle node waits for the registrar's next heartbeat, and a
	// withheld one may need two sweeps to be recognized.
	usualWait = 250 * time.Millisecond
	// maxPending limits the measured renewals of one session. A member sends five in a TTL.
	maxPending = 8
	// forgetAfter is how long after its lease a session's highest number is kept.
	forgetAfter = time.Minute
)

// Session is what the node's registry says about a session.
type Session struct {
	TTL time.Duration
	// Withheld is true if no acknowledgement is due, because the session has ended or must first answer an eviction.
	Withheld bool
	// Stale is true if the node has lost contact with the cluster.
	Stale bool
}

// Meter measures the time from a keepalive's arrival until the node has its acknowledgement. A member that does not read
// therefore adds nothing. It is safe for concurrent use, and a nil Meter measures nothing.
type Meter struct {
	lookUp func(core.SessionID) Session

	mu       sync.Mutex
	sessions map[core.SessionID]*tracked
	waiting  map[core.SessionID]*tracked // those with pending renewals
	sweeping bool                        // a sweep is due or running
	forgotAt time.Time
	slowAt   time.Time // when a renewal of a proven session last ended after usualWait
	tally    tally
}

type tracked struct {
	ttl     time.Duration
	highest uint64
	heardAt time.Time
	// proven is true once this node has seen an acknowledgement. Until then, another node may have had higher numbers.
	proven  bool
	pending []renewal // oldest first
}

type renewal struct {
	number uint64
	since  time.Time
	stale  bool // the node was stale during its wait
}

// NewMeter returns a meter. It calls lookUp for new sessions and slow renewals, and holds no lock meanwhile.
func NewMeter(lookUp func(core.SessionID) Session) *Meter {
	return &Meter{lookUp: lookUp, sessions: map[core.SessionID]*tracked{}, waiting: map[core.SessionID]*tracked{}, tally: tally{began: time.Now()}}
}

// Received starts the wait of a live session's keepalive. It ignores a repeated number, as the registrar does.
func (m *Meter) Received(id core.SessionID, number uint64) {
	if m == nil {
		return
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sessions[id] == nil {
		m.mu.Unlock()
		ttl := m.lookUp(id).TTL
		if m.mu.Lock(); m.sessions[id] == nil {
			m.sessions[id] = &tracked{ttl: ttl}
		}
	}
	s := m.sessions[id]
	if number > s.highest && len(s.pending) < maxPending {
		s.pending, m.waiting[id] = append(s.pending, renewal{number: number, since: now}), s
	}
	if s.highest, s.heardAt = max(s.highest, number), now; !m.sweeping {
		m.sweeping = true
		time.AfterFunc(sweepEvery, m.sweep)
	}
}

// Acknowledged ends the waits of a session's keepalives up to a number. It may be called on the node's loop.
func (m *Meter) Acknowledged(id core.SessionID, number uint64) { m.end(id, number, true) }

// Abandoned is like [Meter.Acknowledged] for keepalives whose call, stream or session has ended. They count only if they have
// waited longer than usual.
func (m *Meter) Abandoned(id core.SessionID, number uint64) { m.end(id, number, false) }

func (m *Meter) end(id core.SessionID, number uint64, acknowledged bool) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(id, func(s *tracked, r *renewal) bool {
		if r.number <= number {
			s.proven = s.proven || acknowledged && r.number == number
			m.count(s, r, acknowledged)
		}
		return r.number <= number
	})
}

// remove removes the pending renewals of a session for which over returns true.
func (m *Meter) remove(id core.SessionID, over func(*tracked, *renewal) bool) {
	s := m.waiting[id]
	if s == nil {
		return
	}
	kept := s.pending[:0]
	for i := range s.pending {
		if !over(s, &s.pending[i]) {
			kept = append(kept, s.pending[i])
		}
	}
	if s.pending = kept; len(kept) == 0 {
		delete(m.waiting, id)
	}
}

func (m *Meter) count(s *tracked, r *renewal, acknowledged bool) {
	now := time.Now()
	wait := now.Sub(r.since)
	if s.proven && wait >= usualWait {
		m.slowAt = now
	}
	mayBeRepeated := !s.proven && !r.stale && m.slowAt.Before(r.since)
	if mayBeRepeated || !acknowledged && wait < usualWait {
		return
	}
	outcome, late := Timely, wait >= max(s.ttl/4, usualWait)
	if !acknowledged {
		outcome = Unanswered
	} else if late {
		outcome = Late
	}
	// A stale node is reported as such, and must count as healthy as soon as it has recovered.
	m.tally.add(now, wait, outcome, late && !r.stale)
}

// sweep drops the renewals that are withheld, and counts those that have waited for a whole lease.
func (m *Meter) sweep() {
	for _, id := range m.slowSessions() {
		state := m.lookUp(id)
		m.mu.Lock()
		m.remove(id, func(s *tracked, r *renewal) bool {
			r.stale = r.stale || state.Stale
			lost := time.Since(r.since) >= max(s.ttl, usualWait)
			if lost && !state.Withheld {
				m.count(s, r, false)
			}
			return lost || state.Withheld
		})
		m.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.Sub(m.forgotAt) >= forgetAfter {
		m.forgotAt = now
		maps.DeleteFunc(m.sessions, func(_ core.SessionID, s *tracked) bool {
			return len(s.pending) == 0 && now.Sub(s.heardAt) > s.ttl+forgetAfter
		})
	}
	if m.sweeping = len(m.waiting) > 0; m.sweeping {
		time.AfterFunc(sweepEvery, m.sweep)
	}
}

func (m *Meter) slowSessions() []core.SessionID {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.waiting)), func(id core.SessionID) bool {
		return now.Sub(m.waiting[id].pending[0].since) < sweepEvery
	})
}
