package service

import (
	"context"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// DeclareScopes adds scopes, or changes them. For administrators, and for members that add what
// they may stand for.
func (s *Server) DeclareScopes(ctx context.Context, r *controlpb.DeclareScopesRequest) (*controlpb.DeclareScopesResponse, error) {
	may := func(c access.Caller) error {
		if err := mayDeclare(c, r); err != nil || !r.GetOnlyNew() || len(r.GetScopes()) == 0 {
			return err
		}
		first := r.GetScopes()[0] // a shard that states its count binds the whole set
		name, _, _ := shardset.Split(first.GetId())
		if count := shardset.StatedCount(first.GetId(), first.GetLabels()[shardset.LabelCount]); count > 0 {
			return s.checkSetFits(ctx, name, count, first.GetLabels())
		}
		return nil
	}
	result, err := ofOperator(ctx, s, may, wire.DeclareScopesCommand, r)
	return &controlpb.DeclareScopesResponse{Revision: result.GetRevision()}, err
}

// RetireScopes removes scopes, unless a live worker counts on one of them. For administrators.
func (s *Server) RetireScopes(ctx context.Context, r *controlpb.RetireScopesRequest) (*controlpb.RetireScopesResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayAdmin, wire.RetireScopesCommand, r)
	return &controlpb.RetireScopesResponse{Revision: result.GetRevision()}, err
}

// Transfer asks the holder of a scope to hand it over. For operators.
func (s *Server) Transfer(ctx context.Context, r *controlpb.TransferRequest) (*controlpb.TransferResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, withMember(ctx, s, wire.TransferCommand), r)
	return &controlpb.TransferResponse{Revision: result.GetRevision(), AlreadyLeads: err == nil && s.alreadyLeads(r, result.GetFence())}, err
}

// alreadyLeads reports whether the leadership to which a transfer applied is that of the named successor, and stays.
func (s *Server) alreadyLeads(r *controlpb.TransferRequest, fence uint64) (leads bool) {
	member, process := r.GetToMember(), r.GetToProcess()
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		scope, _ := g.Scope(r.GetScope())
		leader := wire.TokenOf(scope.Leader)
		leads = scope.Led && scope.Leader.Fence == fence && scope.Ask == nil && member+process != "" &&
			(member == "" || member == scope.Leader.LeaderID) && (process == "" || process == leader.Process)
	})
	return leads
}

// CancelTransfer withdraws a request to hand over. For operators.
func (s *Server) CancelTransfer(ctx context.Context, r *controlpb.CancelTransferRequest) (*controlpb.CancelTransferResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.CancelTransferCommand, r)
	return &controlpb.CancelTransferResponse{Revision: result.GetRevision()}, err
}

// Cordon keeps a member from being elected. For operators.
func (s *Server) Cordon(ctx context.Context, r *controlpb.CordonRequest) (*controlpb.CordonResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.CordonCommand, r)
	return &controlpb.CordonResponse{Revision: result.GetRevision()}, err
}

// Uncordon lifts a cordon. For operators.
func (s *Server) Uncordon(ctx context.Context, r *controlpb.UncordonRequest) (*controlpb.UncordonResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.UncordonCommand, r)
	return &controlpb.UncordonResponse{Revision: result.GetRevision()}, err
}
