package lease

import "github.com/omnirelay/leadership/core"

// Drift is the bound on clock drift that the member assumes.
func (m *Member) Drift() core.Epsilon { return core.Epsilon(m.cfg.Epsilon.Permille()) }

// Widen raises the assumed clock drift, also for the current lease; a lower value changes nothing.
// A member must assume at least the drift that was agreed, or its lease would last too long. It is
// safe if the registrar assumes more. e must be below 500 parts per thousand.
func (m *Member) Widen(now core.Time, e core.Epsilon) error {
	if e < 0 || e >= 500 {
		return core.Invalid("epsilon", "%d parts per thousand; want 0 to 499", e)
	}
	if e <= m.Drift() {
		return nil
	}
	shorter := m.cfg.Epsilon.Shrink(m.cfg.TTL) - e.Shrink(m.cfg.TTL)
	m.now, m.cfg.Epsilon = now, e
	if m.leased {
		m.leaseUntil -= core.Time(shorter)
	}
	m.noticeLapse()
	return nil
}
