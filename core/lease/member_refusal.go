package lease

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// refusalWindow is the shortest time for which keepalives repeat a refusal. It outlasts the back-off of a leader that has failed.
const refusalWindow = time.Minute

// refusals holds the highest fences that resources have required in the current window and in the one before. It needs the same
// space for any number of scopes, and one wrong refusal hides the others for at most two windows.
type refusals struct {
	current, previous []core.Claim // at most one claim each
	since             core.Time    // when the current window began
}

// delivered notes that the registrar has received the keepalive that was sent at sentAt. Only that ends a window, so no outage
// loses a refusal.
func (r *refusals) delivered(sentAt, now core.Time) {
	if sentAt >= r.since.Add(refusalWindow) {
		r.current, r.previous, r.since = nil, r.current, now
	}
}

// Saw records a fence that a resource required. Keepalives name the highest such fence for one to two minutes after it was last
// required. Only acknowledged keepalives end that time, so a long TTL or an outage extends it.
func (m *Member) Saw(c core.Claim) {
	r := &m.refusals
	if r.current == nil && r.previous == nil {
		r.since = m.now
	}
	r.current = highest(r.current, c)
}

// seen returns the highest fence that the member has led under in any session, or that a resource has required recently.
func (m *Member) seen() []core.Claim {
	seen := m.ledUnder
	for _, window := range [][]core.Claim{m.refusals.previous, m.refusals.current} {
		for _, c := range window {
			seen = highest(seen, c)
		}
	}
	return seen
}
