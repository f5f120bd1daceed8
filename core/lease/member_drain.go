package lease

import "github.com/omnirelay/leadership/core/logpb"

// Drain is like [Member.Withdraw], and has the registry ask for each selected scope as soon as its successor has prepared.
func (m *Member) Drain(sel *logpb.Selector) { m.withdraw(sel, true) }
