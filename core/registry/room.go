package registry

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// CheckRoom returns the refusal for a limit that commands with the quota q would meet if they declared the missing scopes
// among ids, or nil. Each scope has the size of spec. q is nil for an administrator.
func (g *Registry) CheckRoom(q *logpb.Quota, spec *logpb.ScopeSpec, ids []string) *core.Error {
	missing := 0
	for _, id := range ids {
		if g.m.Scopes[id] == nil {
			missing++
		}
	}
	if missing == 0 {
		return nil
	}
	own := tables.Usage{Scopes: missing, Bytes: missing * (tables.SpecSize(spec) + len(q.GetMemberId()))}
	all := own
	makesRoom := func(sc *scope) bool { // a declaration removes the scopes that nobody wants
		bytes := tables.SpecSize(sc.Spec) + len(sc.DeclaredBy)
		all.Scopes, all.Bytes = all.Scopes-1, all.Bytes-bytes
		if sc.DeclaredBy == q.GetMemberId() {
			own.Scopes, own.Bytes = own.Scopes-1, own.Bytes-bytes
		}
		return false
	}
	core.SortedKeysWhere(g.m.Demand.Idle, makesRoom)
	core.SortedKeysWhere(g.m.Demand.Abandoned, makesRoom)
	if len(g.m.Scopes)+all.Scopes > g.m.MaxScopes {
		return core.OverLimit("scopes", "there would be more than %d scopes; retire some", g.m.MaxScopes)
	}
	if q == nil {
		return nil
	}
	return cmp.Or(g.m.CheckOwnScopeQuota(q, own), g.m.CheckScopeReserve(all))
}
