package core

import (
	"fmt"
	"maps"
)

// Guard protects a resource from former leaders. For each scope it keeps a high-water mark, the highest
// fencing token that it has admitted, and refuses every lower one. This holds whatever clocks and networks
// do (Kleppmann 2016, "How to do distributed locking").
//
// The marks must survive a restart of the resource. Store a mark in the same atomic step as the effect of
// its action, and pass the stored marks to [NewGuard]. A Guard is not safe for concurrent use.
type Guard struct {
	marks map[string]uint64
}

// StaleError is the error for an action whose fencing token is lower than one already admitted.
type StaleError struct {
	Scope    string
	Fence    uint64 // of the action
	Required uint64 // the lowest fence that would be admitted
}

// Error implements the error interface.
func (e *StaleError) Error() string {
	return fmt.Sprintf("stale leader of %q: fence %d, at least %d is required", e.Scope, e.Fence, e.Required)
}

// NewGuard returns a guard that starts from stored high-water marks, keyed by scope. marks may be nil.
func NewGuard(marks map[string]uint64) *Guard {
	g := &Guard{marks: make(map[string]uint64, len(marks))}
	maps.Copy(g.marks, marks)
	return g
}

// Admit admits an action with the given fencing token and raises the scope's mark to it. It returns a
// [*StaleError] if the token is below the mark. It returns an [*Error] if the scope id or the token is
// invalid, or if the guard already tracks [MaxGuardScopes] scopes. After an error the mark is unchanged.
func (g *Guard) Admit(scope string, fence uint64) error {
	if err := g.Check(scope, fence); err != nil {
		return err
	}
	g.marks[scope] = fence
	return nil
}

// Check is like [Guard.Admit], but does not raise the mark. Use it if the resource raises the mark in the
// transaction that applies the action.
func (g *Guard) Check(scope string, fence uint64) error {
	if fence == 0 {
		return Invalid("fence", "must not be 0")
	}
	if mark := g.marks[scope]; fence < mark {
		return &StaleError{Scope: scope, Fence: fence, Required: mark}
	}
	if _, known := g.marks[scope]; known {
		return nil
	}
	if err := ParseScopeID(scope); err != nil {
		return err
	}
	if len(g.marks) >= MaxGuardScopes {
		return OverLimit("scope", "the guard keeps marks for %d scopes already", len(g.marks))
	}
	return nil
}

// Mark returns the highest fencing token admitted for the scope, or 0 if there is none.
func (g *Guard) Mark(scope string) uint64 { return g.marks[scope] }

// Marks returns a copy of all marks, for the caller to persist.
func (g *Guard) Marks() map[string]uint64 { return maps.Clone(g.marks) }
