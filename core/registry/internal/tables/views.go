package tables

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// A view tells a session's member which scopes it leads, must hand over, or must prepare for.

// ViewChange says that a session became a scope's leader, that a request to hand the scope over was made
// or withdrawn, or that the session is to prepare for the scope. Changes are numbered registry-wide.
type ViewChange struct {
	Change uint64
	Scope  *Scope
}

// Current reports whether n is the latest change of a scope that s still leads or prepares for.
func (n ViewChange) Current(s *Session) bool {
	return (n.Scope.LeaderSession == s || n.Scope.Ask.GetPreparing() == s.Id) && n.Scope.Changed == n.Change
}

// RestoreViewChanges rebuilds the changes of a session from its scopes.
func (s *Session) RestoreViewChanges() {
	for _, all := range []map[string]*Scope{s.Leads, s.Preparing} {
		for _, id := range core.SortedKeys(all) {
			s.ViewChanges = append(s.ViewChanges, ViewChange{all[id].Changed, all[id]})
		}
	}
	slices.SortFunc(s.ViewChanges, func(a, b ViewChange) int { return cmp.Compare(a.Change, b.Change) })
}

// View returns the changes for a session's member since the view at position, limited to about
// ViewBytes; nil if nothing has changed. known is false if this replica has not yet applied the
// session's opening.
func (g *Tables) View(id core.SessionID, position uint64) (v *core.View, known bool) {
	if id == 0 || uint64(id) >= g.State.NextSession {
		return nil, false
	}
	s := g.Sessions[id]
	if s == nil {
		return &core.View{Session: id, Revision: g.State.Revision}, true
	}
	v = &core.View{Session: id, Revision: g.State.Revision, Live: true, After: position, Position: g.State.Changes}
	if position < s.Anew {
		v.After = 0
	}
	from, _ := slices.BinarySearchFunc(s.ViewChanges, position+1, func(n ViewChange, change uint64) int { return cmp.Compare(n.Change, change) })
	room := g.ViewBytes
	for _, n := range s.ViewChanges[from:] {
		if !n.Current(s) {
			continue
		}
		grant := core.Grant{Token: n.Scope.Token(), Prepare: n.Scope.LeaderSession != s, Opening: n.Scope.Opening && n.Scope.LeaderSession == s}
		// While a cancelled handover may explain a resignation, it does not count as a failure.
		grant.PacedRetry = grant.Opening && g.pacesRetries(n.Scope) && n.Scope.Hold.GetReelectBefore() == 0
		if n.Scope.Ask.GetPreparing() == 0 {
			grant.Ask = HandoverOf(n.Scope.Scope)
		}
		if room -= grantBytes(&grant); room < 0 && len(v.Grants) > 0 {
			v.More = true
			return v, true
		}
		v.Grants = append(v.Grants, grant)
		v.Position = n.Change
	}
	if v.Position = g.State.Changes; len(v.Grants) == 0 && v.After != 0 {
		return nil, true
	}
	return v, true
}

// grantBytes is the approximate encoded size of a grant: its texts, plus 128 for the rest.
func grantBytes(t *core.Grant) int {
	n := 128 + len(t.Scope) + len(t.ScopeKind) + len(t.LeaderID) + len(t.Address) + len(t.Process)
	for _, k := range core.SortedKeys(t.Labels) {
		n += len(k) + len(t.Labels[k]) + 8
	}
	if t.Ask != nil {
		n += len(t.Ask.To) + len(t.Ask.CorrelationID)
	}
	return n
}
