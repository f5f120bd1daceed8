package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// viewChange says that a session became a scope's leader, that a request to hand the scope over was made
// or withdrawn, or that the session is to prepare for the scope. Changes are numbered registry-wide.
type viewChange struct {
	change uint64
	scope  *scope
}

// current reports whether n is the latest change of a scope that s still leads or prepares for.
func (n viewChange) current(s *session) bool {
	return (n.scope.leader == s || n.scope.Ask.GetPreparing() == s.Id) && n.scope.Changed == n.change
}

// markChanged records a change of what s, the leader, is told about sc, and who prepares to follow it.
func (g *Registry) markChanged(s *session, sc *scope) {
	g.state.Changes++
	g.edit(sc)
	sc.Changed = g.state.Changes
	g.tell(s, sc)
	if p := g.sessions[core.SessionID(sc.Ask.GetPreparing())]; p != nil {
		g.tell(p, sc)
	}
}

func (g *Registry) tell(s *session, sc *scope) {
	g.touch(s)
	s.changes = append(s.changes, viewChange{sc.Changed, sc})
	if len(s.changes) > 2*(len(s.leads)+len(s.preparing))+64 {
		s.changes = slices.DeleteFunc(s.changes, func(n viewChange) bool { return !n.current(s) })
	}
}

// resetView makes the next view of s a full one, because the session is new or lost a scope that
// it did not give up.
func (g *Registry) resetView(s *session) {
	g.state.Changes++
	g.editSession(s)
	s.Anew, s.changes = g.state.Changes, nil
	for _, id := range core.SortedKeys(s.leads) {
		g.markChanged(s, s.leads[id])
	}
	for _, id := range core.SortedKeys(s.preparing) {
		g.markChanged(s.preparing[id].leader, s.preparing[id])
	}
}

// restoreChanges rebuilds the changes of a session from its scopes.
func (s *session) restoreChanges() {
	for _, all := range []map[string]*scope{s.leads, s.preparing} {
		for _, id := range core.SortedKeys(all) {
			s.changes = append(s.changes, viewChange{all[id].Changed, all[id]})
		}
	}
	slices.SortFunc(s.changes, func(a, b viewChange) int { return cmp.Compare(a.change, b.change) })
}

// View returns what to tell a session's member after the view at position, limited to about
// viewBytes; nil if nothing has changed. known is false if this replica has not yet applied the
// session's opening.
func (g *Registry) View(id core.SessionID, position uint64) (v *core.View, known bool) {
	if id == 0 || uint64(id) >= g.state.NextSession {
		return nil, false
	}
	s := g.sessions[id]
	if s == nil {
		return &core.View{Session: id, Revision: g.state.Revision}, true
	}
	v = &core.View{Session: id, Revision: g.state.Revision, Live: true, After: position, Position: g.state.Changes}
	if position < s.Anew {
		v.After = 0
	}
	from, _ := slices.BinarySearchFunc(s.changes, position+1, func(n viewChange, change uint64) int { return cmp.Compare(n.change, change) })
	room := g.viewBytes
	for _, n := range s.changes[from:] {
		if !n.current(s) {
			continue
		}
		grant := core.Grant{Token: n.scope.token(), Prepare: n.scope.leader != s, Opening: n.scope.Opening && n.scope.leader == s}
		// While a cancelled handover may explain a resignation, it does not count as a failure.
		grant.PacedRetry = grant.Opening && g.policy().pacesRetries(n.scope) && n.scope.Hold.GetReelectBefore() == 0
		if n.scope.Ask.GetPreparing() == 0 {
			grant.Ask = askOf(n.scope.Scope)
		}
		if room -= bytesOf(&grant); room < 0 && len(v.Grants) > 0 {
			v.More = true
			return v, true
		}
		v.Grants = append(v.Grants, grant)
		v.Position = n.change
	}
	if v.Position = g.state.Changes; len(v.Grants) == 0 && v.After != 0 {
		return nil, true
	}
	return v, true
}

// bytesOf is the approximate encoded size of a grant: its texts, plus 128 for the rest.
func bytesOf(t *core.Grant) int {
	n := 128 + len(t.Scope) + len(t.ScopeKind) + len(t.LeaderID) + len(t.Address) + len(t.Process)
	for _, k := range core.SortedKeys(t.Labels) {
		n += len(k) + len(t.Labels[k]) + 8
	}
	if t.Ask != nil {
		n += len(t.Ask.To) + len(t.Ask.CorrelationID)
	}
	return n
}
