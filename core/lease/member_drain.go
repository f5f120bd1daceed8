package lease

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Drain is like [Member.Withdraw], and has the registry ask for each selected scope as soon as its successor has prepared.
func (m *Member) Drain(sel *logpb.Selector) {
	for _, s := range m.candidacies {
		if core.SameSelector(s.selector, sel) && !s.withdraw {
			s.withdraw, s.drain = true, true
			m.queueIntent(s)
		}
	}
}

// DrainIgnored reports whether the registry took a [Member.Drain] for a plain withdrawal, as it does before protocol 7.
func (m *Member) DrainIgnored(sel *logpb.Selector) bool {
	for _, s := range m.candidacies {
		if core.SameSelector(s.selector, sel) {
			return s.withdraw && !s.drain
		}
	}
	return false
}
