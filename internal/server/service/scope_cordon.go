package service

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// CordonScopes keeps scopes without a leader. For operators.
func (s *Server) CordonScopes(ctx context.Context, r *controlpb.CordonScopesRequest) (*controlpb.CordonScopesResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.CordonScopesCommand, r)
	return &controlpb.CordonScopesResponse{Revision: result.GetRevision()}, err
}

// UncordonScopes lifts the cordons of scopes. For operators.
func (s *Server) UncordonScopes(ctx context.Context, r *controlpb.UncordonScopesRequest) (*controlpb.UncordonScopesResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.UncordonScopesCommand, r)
	return &controlpb.UncordonScopesResponse{Revision: result.GetRevision()}, err
}

// ListScopeCordons returns the cordons of scopes.
func (s *Server) ListScopeCordons(ctx context.Context, r *controlpb.ListScopeCordonsRequest) (*controlpb.ListScopeCordonsResponse, error) {
	if err := s.preparePatternRead(ctx, r.GetScope(), r.GetLinearizable()); err != nil {
		return nil, err
	}
	answer := &controlpb.ListScopeCordonsResponse{}
	err := s.Read(func(g *registry.Registry, _ replica.Status) {
		answer.Revision = g.Revision()
		for _, id := range g.CordonedScopes() {
			if r.GetScope() == "" || core.MatchScope(r.GetScope(), id) {
				answer.Cordons = append(answer.Cordons, scopeCordonOf(g, id))
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// scopeCordonOf describes the cordon of a scope. It returns nil if there is none.
func scopeCordonOf(g *registry.Registry, id string) *controlpb.ScopeCordon {
	c := g.ScopeCordon(id)
	if c == nil {
		return nil
	}
	return &controlpb.ScopeCordon{Scope: id, Actor: c.Actor, Why: c.Why, Since: timestamppb.New(time.Unix(0, c.SinceNs))}
}
