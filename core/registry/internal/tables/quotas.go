package tables

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	// MemberScopeBytes is how much of [core.MaxScopeBytes] members may fill. The rest is for administrators.
	MemberScopeBytes = core.MaxScopeBytes / 4 * 3
	// MinScopeQuotaBytes lets a member with a quota of few scopes give them many labels.
	MinScopeQuotaBytes = 1 << 20
)

// CheckOwnScopeQuota refuses more scopes if they exceed a member's quota.
func (g *Tables) CheckOwnScopeQuota(q *logpb.Quota, more Usage) *core.Error {
	if more == (Usage{}) {
		return nil
	}
	used := g.UsageByMember[q.MemberId]
	scopes := int(min(cmp.Or(q.Scopes, core.DefaultScopesPerMember), core.MaxScopes))
	bytes := max(scopes*(core.MaxScopeBytes/core.MaxScopes), MinScopeQuotaBytes)
	switch {
	case used.Scopes+more.Scopes > scopes:
		return core.OverLimit("scopes", "member %q has declared %d scopes and may declare at most %d; retire some, or raise limits.scopesPerMember", q.MemberId, used.Scopes, scopes)
	case used.Bytes+more.Bytes > bytes:
		return core.OverLimit("labels", "the scopes that member %q declared would exceed %d bytes; shorten their labels, retire some, or raise limits.scopesPerMember", q.MemberId, bytes)
	}
	return nil
}

// CheckScopeReserve refuses more scopes of a member if they would use the administrators' reserve.
func (g *Tables) CheckScopeReserve(more Usage) *core.Error {
	switch {
	case more == (Usage{}):
		return nil
	case more.Scopes > 0 && len(g.Scopes)+more.Scopes > core.MaxStoodScopes:
		return core.OverLimit("scopes", "only administrators can declare more than %d scopes in total; retire some", core.MaxStoodScopes)
	case g.ScopeBytes+more.Bytes > MemberScopeBytes:
		return core.OverLimit("labels", "only administrators can declare more than %d bytes of scopes in total; shorten labels, or retire scopes", MemberScopeBytes)
	}
	return nil
}
