package service

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	sessionsSetting = "limits.sessionsPerMember"
	scopesSetting   = "limits.scopesPerMember"
)

// quotas returns the active quotas, which a node may have reloaded.
func (s *Server) quotas() access.Quotas {
	return cmp.Or(s.o.Gate.Limiter.Quotas(), access.Quotas{Sessions: s.o.SessionsPerMember, Scopes: s.o.ScopesPerMember, EventStreams: s.o.MaxStreams})
}

// quotaOf returns the quota that the registry enforces on a member's command.
func (s *Server) quotaOf(caller access.Caller) *logpb.Quota {
	q := s.quotas()
	return &logpb.Quota{MemberId: caller.Member, Sessions: uint32(min(q.Sessions, core.MaxSessions)), Scopes: uint32(min(q.Scopes, core.MaxScopes))}
}

// noteQuota records that the registry has refused a command for a quota. Only its message names the setting, but that
// text is fixed by the protocol.
func (s *Server) noteQuota(caller access.Caller, result *core.Result) {
	for _, setting := range []string{sessionsSetting, scopesSetting} {
		if result.GetCode() == string(core.CodeLimit) && strings.HasSuffix(result.GetMessage(), setting) {
			s.o.Gate.Limiter.Refused(setting, caller)
		}
	}
}

func (s *Server) reachedLimits() (all []*controlpb.ReachedLimit) {
	reached := s.o.Gate.Limiter.Reached()
	for _, setting := range slices.Sorted(maps.Keys(reached)) {
		all = append(all, &controlpb.ReachedLimit{Setting: setting, Caller: reached[setting]})
	}
	return all
}
