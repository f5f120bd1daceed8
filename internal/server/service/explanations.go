package service

import (
	"context"
	"errors"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxClockLead is how far a caller's clock may be ahead before its present counts as the future.
const maxClockLead = time.Minute

// ExplainScope says who leads a scope, or led it at an earlier time, and why.
func (s *Server) ExplainScope(ctx context.Context, r *controlpb.ExplainScopeRequest) (*controlpb.ExplainScopeResponse, error) {
	if err := core.ParseScopeID(r.GetScope()); err != nil {
		return nil, err
	}
	now := time.Now()
	atNs, err := wallNs("at", r.GetAt(), now.UnixNano())
	if err != nil {
		return nil, err
	}
	if atNs > now.Add(maxClockLead).UnixNano() {
		return nil, core.Invalid("at", "%s is in the future; give an earlier time, or none for the present", r.GetAt().AsTime().Format(time.RFC3339))
	}
	answer, err := explain.Scope(ctx, explainNode{s}, explain.Question{
		Scope: r.GetScope(), AtNs: atNs, Present: r.GetAt() == nil, Direct: s.o.Cluster == core.DirectCluster,
	})
	if errors.Is(err, explain.ErrUnknownScope) {
		return nil, errUnknownScope(r.GetScope())
	}
	return answer, err
}

// ExplainWait says what keeps a session from leading a scope. Every standby polls it, so it must only look up single
// scopes and sessions.
func (s *Server) ExplainWait(ctx context.Context, r *controlpb.ExplainWaitRequest) (answer *controlpb.ExplainWaitResponse, err error) {
	if err := core.ParseScopeID(r.GetScope()); err != nil {
		return nil, err
	}
	if err := s.prepareRead(ctx, "", r.GetLinearizable()); err != nil {
		return nil, err
	}
	err = s.Read(func(g *registry.Registry, _ replica.Status) {
		answer = explain.Wait(g, r.GetScope(), core.SessionID(r.GetSession()))
	})
	return answer, err
}

// explainNode is an [explain.Node]. Its Cordon would collide with the operation of that name.
type explainNode struct{ *Server }

func (n explainNode) ExpiresAt(session core.SessionID) int64 { return n.o.Source.ExpiresAt(session) }

func (n explainNode) Details(g *registry.Registry, scope registry.ScopeStatus) explain.Details {
	d := detailsOf(g, scope, n.nodeSessions(g), time.Now().UnixNano())
	return explain.Details{Assignment: d.assignment, Successor: d.successor, LedByNode: d.ledByNode != nil, Failing: d.failing}
}

func (explainNode) Cordon(g *registry.Registry, scope string) *controlpb.ScopeCordon {
	return scopeCordonOf(g, scope)
}

func (n explainNode) SearchAudit(ctx context.Context, q auditquery.Query) (auditquery.Page, auditquery.Extent, error) {
	return n.searchAudit(ctx, q)
}
