package lease

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// RaiseTTL lengthens the TTL, up to [core.MaxTTL], if the member has not had a session yet. It returns the TTL in effect.
// A pending request to open a session is replaced by one with a new id, so the member never takes a session with the
// former TTL for one with the new TTL.
func (m *Member) RaiseTTL(now core.Time, ttl time.Duration) time.Duration {
	if ttl = min(ttl, core.MaxTTL); ttl > m.cfg.TTL && !m.lostBefore && (m.state == sessionNone || m.state == sessionOpening) {
		m.now, m.cfg.TTL = now, ttl
		m.open()
	}
	return m.cfg.TTL
}
