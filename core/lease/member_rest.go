package lease

import "github.com/omnirelay/leadership/core"

// Rest says that the application cannot lead a scope now, because its work under an earlier grant
// is still running or has just failed. A grant for the scope is given up. Until [Member.Ready], the
// member is not elected for the scope in this or a later session, acts under no grant for it, and
// is not asked to prepare for it.
func (m *Member) Rest(scope string) {
	m.rests[scope], m.restsChanged = true, true
	delete(m.preparing, scope)
	delete(m.prepared, scope)
	if g, held := m.grants.get(scope); held {
		m.GiveUp(scope, g.Fence)
	}
}

// Ready ends [Member.Rest], or says that the application has prepared for a scope. Only one of
// these can apply, because a member does not prepare for a scope while it rests from it.
func (m *Member) Ready(scope string) {
	m.Prepared(scope, m.preparing[scope], true)
	if m.rests[scope] {
		delete(m.rests, scope)
		m.restsChanged = true
	}
}

// Prepares reports whether the application was asked to prepare for a scope and has not answered yet.
func (m *Member) Prepares(scope string) bool { return m.preparing[scope] != 0 }

// Prepared answers the [ChangePrepare] whose token has the given scope and fence. If ok is false,
// the registry looks for another successor, but may still elect this member when the scope becomes
// vacant. The call does nothing if the answer is no longer needed.
func (m *Member) Prepared(scope string, fence uint64, ok bool) {
	if fence == 0 || m.preparing[scope] != fence {
		return
	}
	delete(m.preparing, scope)
	m.prepared[scope], m.restsChanged = ok, true
}

// handlePrepare processes a request to prepare for the scope of the leadership t.
func (m *Member) handlePrepare(t core.Token) {
	switch {
	case m.rests[t.Scope]:
		m.repeatRest(t.Scope)
	case m.preparing[t.Scope] != t.Fence:
		m.preparing[t.Scope] = t.Fence
		m.reportChange(MemberChange{Kind: ChangePrepare, Token: t})
	}
}

// repeatRest sends a rest again. The registry forgets rests, for example when a scope is retired.
func (m *Member) repeatRest(scope string) {
	delete(m.confirmedRests, scope)
	m.restsChanged = true
}

// restChanges returns the scopes for which the registry does not yet know of Rest or Ready.
func (m *Member) restChanges() (rests, ready []string) {
	if !m.restsChanged {
		return nil, nil
	}
	for _, scope := range core.SortedKeys(m.rests) {
		if !m.confirmedRests[scope] {
			rests = append(rests, scope)
		}
	}
	for _, scope := range core.SortedKeys(m.confirmedRests) {
		if _, answered := m.prepared[scope]; !m.rests[scope] && !answered { // an answer ends the rest too
			ready = append(ready, scope)
		}
	}
	m.restsChanged = len(rests)+len(ready)+len(m.prepared) > 0
	return rests, ready
}
