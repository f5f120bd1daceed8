package core

import (
	"fmt"
	"maps"
)

// Guard protects a resource from former leaders. For each scope it keeps a high-water mark, the highest
// fencing token that it has admitted, and refuses every lower one. This holds whatever clocks and networks
// do (Kleppmann 2016, "How to do distributed locking").
//
// A guard keeps at most [MaxGuardScopes] marks. To admit another scope it forgets some that it has not used for
// a long time, and raises a floor to the highest of them. A scope without a mark requires its floor. Forgetting
// therefore never admits a stale token. It refuses no later leader either, because all scopes draw their
// tokens from one counter. It can refuse a leader that was elected earlier and has not acted for a long time.
//
// The marks must survive a restart of the resource. Store a mark in the same atomic step as the effect of
// its action, and pass the stored marks to [NewGuard]. A Guard is not safe for concurrent use.
type Guard struct {
	marks  []guardMark
	index  map[string]int    // position in marks, by scope
	floors map[string]uint64 // by pattern; see IsFloor
	uses   uint64            // number of admissions
	limit  int               // of marks
}

type guardMark struct {
	scope string
	fence uint64
	used  uint64 // Guard.uses at the last admission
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

// NewGuard returns a guard that starts from stored high-water marks, keyed by scope, and from the floors that
// [Guard.Marks] returned with them. marks may be nil, and may have any size.
func NewGuard(marks map[string]uint64) *Guard {
	g := &Guard{index: make(map[string]int, len(marks)), floors: map[string]uint64{}, limit: MaxGuardScopes}
	for _, key := range SortedKeys(marks) {
		if IsFloor(key) {
			g.floors[key] = marks[key]
		} else {
			g.set(key, marks[key])
		}
	}
	return g
}

// SetLimit lowers the number of marks that the guard keeps, to save memory. A limit outside the range from 1 to
// [MaxGuardScopes] is replaced by the nearest value inside it.
func (g *Guard) SetLimit(marks int) { g.limit = min(max(marks, 1), MaxGuardScopes) }

// Admit admits an action with the given fencing token and raises the scope's mark to it. It returns a
// [*StaleError] if the token is below the mark, and an [*Error] if the scope id or the token is invalid.
// After an error the mark is unchanged.
func (g *Guard) Admit(scope string, fence uint64) error {
	if err := g.Check(scope, fence); err != nil {
		return err
	}
	if !g.Has(scope) {
		g.MakeRoom()
	}
	g.uses++
	g.set(scope, fence)
	return nil
}

func (g *Guard) set(scope string, fence uint64) {
	m := guardMark{scope: scope, fence: fence, used: g.uses}
	if i, known := g.index[scope]; known {
		g.marks[i] = m
		return
	}
	g.index[scope] = len(g.marks)
	g.marks = append(g.marks, m)
}

// Check is like [Guard.Admit], but does not raise the mark. Use it if the resource raises the mark in the
// transaction that applies the action.
func (g *Guard) Check(scope string, fence uint64) error {
	if fence == 0 {
		return Invalid("fence", "must not be 0")
	}
	if !g.Has(scope) {
		if err := ParseScopeID(scope); err != nil {
			return err
		}
	}
	if mark := g.Mark(scope); fence < mark {
		return &StaleError{Scope: scope, Fence: fence, Required: mark}
	}
	return nil
}

// Has reports whether the guard keeps a mark for the scope.
func (g *Guard) Has(scope string) bool {
	_, known := g.index[scope]
	return known
}

// Mark returns the highest fencing token admitted for the scope. For a scope without a mark it returns the
// floor, which is 0 until the guard has forgotten marks.
func (g *Guard) Mark(scope string) uint64 {
	if i, known := g.index[scope]; known {
		return g.marks[i].fence
	}
	return g.floor(scope)
}

// Marks returns a copy of all marks and floors, for the caller to persist. See [IsFloor].
func (g *Guard) Marks() map[string]uint64 {
	all := make(map[string]uint64, len(g.marks)+len(g.floors))
	maps.Copy(all, g.floors)
	for _, m := range g.marks {
		all[m.scope] = m.fence
	}
	return all
}
