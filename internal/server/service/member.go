package service

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// OpenSession opens a session of the caller's member.
func (s *Server) OpenSession(ctx context.Context, r *controlpb.OpenSessionRequest) (*controlpb.OpenSessionResponse, error) {
	var ttl time.Duration
	memberID := access.CallerFrom(ctx).Member
	result, err := ofMember(ctx, s, func(r *controlpb.OpenSessionRequest) (*logpb.Command, error) {
		c, err := wire.OpenSessionCommand(r)
		ttl = time.Duration(c.GetOpenSession().GetTtlNs())
		return c, err
	}, r)
	if err != nil {
		return nil, err
	}
	opened := &controlpb.OpenSessionResponse{Session: result.Session, Revision: result.Revision, MemberId: memberID, Ttl: durationpb.New(ttl),
		Lease: durationpb.New(s.o.Epsilon.Shrink(ttl)), KeepaliveInterval: durationpb.New(core.KeepaliveInterval(ttl))}
	if safe := s.safeTTL(); safe > 0 {
		opened.SafeTtl = durationpb.New(safe)
	}
	return opened, nil
}

// safeTTL returns the shortest TTL that outlasts the loss of a node, or 0 if that is unknown.
func (s *Server) safeTTL() time.Duration {
	if source, ok := s.o.Source.(interface{ SafeTTL() time.Duration }); ok && s.o.Cluster != core.DirectCluster { // it has no node to lose
		return source.SafeTTL()
	}
	return 0
}

// CloseSession ends a session.
func (s *Server) CloseSession(ctx context.Context, r *controlpb.CloseSessionRequest) (*controlpb.CloseSessionResponse, error) {
	result, err := ofMember(ctx, s, wire.CloseSessionCommand, r)
	return &controlpb.CloseSessionResponse{Revision: result.GetRevision()}, err
}

// Stand declares scopes that the member may lead, as far as its grants cover them.
func (s *Server) Stand(ctx context.Context, r *controlpb.StandRequest) (*controlpb.StandResponse, error) {
	result, err := ofMember(ctx, s, wire.StandCommand, r)
	return &controlpb.StandResponse{Revision: result.GetRevision()}, err
}

// Withdraw ends a stand.
func (s *Server) Withdraw(ctx context.Context, r *controlpb.WithdrawRequest) (*controlpb.WithdrawResponse, error) {
	result, err := ofMember(ctx, s, wire.WithdrawCommand, r)
	return &controlpb.WithdrawResponse{Revision: result.GetRevision(), Draining: result.GetDraining()}, err
}

// Resign gives a scope up.
func (s *Server) Resign(ctx context.Context, r *controlpb.ResignRequest) (*controlpb.ResignResponse, error) {
	result, err := ofMember(ctx, s, wire.ResignCommand, r)
	return &controlpb.ResignResponse{Revision: result.GetRevision()}, err
}
