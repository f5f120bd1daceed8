package core

import (
	"fmt"
	"maps"
)

// Guard is what a resource asks before it applies a leader's action. For each scope it admits a
// fence at or above the highest admitted so far and refuses every lower one, whatever clocks,
// networks or leaders believe (Kleppmann 2016, "How to do distributed locking").
//
// The marks must outlive the resource's process: persist the mark in the same atomic step as the
// action's effect, and pass the marks to NewGuard after a restart. A Guard is not safe for
// concurrent use.
type Guard struct {
	marks map[string]uint64
}

// StaleError refuses an action whose fence is lower than one already admitted.
type StaleError struct {
	Scope    string
	Fence    uint64 // of the action
	Required uint64 // the lowest fence that would be admitted
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("stale leader of %q: fence %d, at least %d is required", e.Scope, e.Fence, e.Required)
}

// NewGuard returns a guard that starts from persisted marks; nil means none.
func NewGuard(marks map[string]uint64) *Guard {
	g := &Guard{marks: make(map[string]uint64, len(marks))}
	maps.Copy(g.marks, marks)
	return g
}

// Admit admits an action of the scope's leader under fence and raises the mark. Otherwise it
// leaves the mark unchanged and returns a *StaleError, or an *Error when the scope id or fence is
// malformed or MaxGuardScopes is reached.
func (g *Guard) Admit(scope string, fence uint64) error {
	if err := g.Check(scope, fence); err != nil {
		return err
	}
	g.marks[scope] = fence
	return nil
}

// Check is Admit without raising the mark, for a resource that raises it in the transaction that
// applies the action.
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

// Mark is the highest fence admitted for the scope; 0 means none.
func (g *Guard) Mark(scope string) uint64 { return g.marks[scope] }

// Marks returns a copy of all marks, for the caller to persist.
func (g *Guard) Marks() map[string]uint64 { return maps.Clone(g.marks) }
