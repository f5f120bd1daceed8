package api

import (
	"context"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// change executes a command of an operator or administrator.
func change[R any](ctx context.Context, s *Server, may func(access.Caller) error, convert func(R) (*logpb.Command, error), r R) (*core.Result, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	caller := callerOf(ctx)
	if err := may(caller); err != nil {
		return nil, err
	}
	c, err := convert(r)
	if err != nil {
		return nil, err
	}
	return s.execute(ctx, caller, c)
}

// DeclareScopes adds scopes, or changes them. For administrators, and for members that add what
// they may stand for.
func (s *Server) DeclareScopes(ctx context.Context, r *controlpb.DeclareScopesRequest) (*controlpb.DeclareScopesResponse, error) {
	may := func(c access.Caller) error { return mayDeclare(c, r) }
	result, err := change(ctx, s, may, wire.DeclareScopesCommand, r)
	return &controlpb.DeclareScopesResponse{Revision: result.GetRevision()}, err
}

func mayDeclare(c access.Caller, r *controlpb.DeclareScopesRequest) error {
	err := c.MayAdmin()
	if err == nil || c.Member == "" || !r.GetOnlyNew() {
		return err
	}
	for _, sc := range r.GetScopes()[:min(len(r.GetScopes()), core.MaxScopesPerCmd)] { // more are refused
		if sc.GetPreferredMember() != "" || sc.GetFailover() != controlpb.Failover_FAILOVER_UNSPECIFIED {
			return err
		}
		if err := mayStand(c, &logpb.Stand{Selector: &logpb.Selector{Id: sc.GetId(), Kind: sc.GetKind(), Labels: sc.GetLabels()}}); err != nil {
			return err
		}
	}
	return nil
}

// RetireScopes removes scopes. For administrators.
func (s *Server) RetireScopes(ctx context.Context, r *controlpb.RetireScopesRequest) (*controlpb.RetireScopesResponse, error) {
	result, err := change(ctx, s, access.Caller.MayAdmin, wire.RetireScopesCommand, r)
	return &controlpb.RetireScopesResponse{Revision: result.GetRevision()}, err
}

// Transfer asks the holder of a scope to hand it over. For operators.
func (s *Server) Transfer(ctx context.Context, r *controlpb.TransferRequest) (*controlpb.TransferResponse, error) {
	result, err := change(ctx, s, access.Caller.MayOperate, wire.TransferCommand, r)
	return &controlpb.TransferResponse{Revision: result.GetRevision()}, err
}

// CancelTransfer withdraws a request to hand over. For operators.
func (s *Server) CancelTransfer(ctx context.Context, r *controlpb.CancelTransferRequest) (*controlpb.CancelTransferResponse, error) {
	result, err := change(ctx, s, access.Caller.MayOperate, wire.CancelTransferCommand, r)
	return &controlpb.CancelTransferResponse{Revision: result.GetRevision()}, err
}

// Cordon keeps a member from being elected. For operators.
func (s *Server) Cordon(ctx context.Context, r *controlpb.CordonRequest) (*controlpb.CordonResponse, error) {
	result, err := change(ctx, s, access.Caller.MayOperate, wire.CordonCommand, r)
	return &controlpb.CordonResponse{Revision: result.GetRevision()}, err
}

// Uncordon lifts a cordon. For operators.
func (s *Server) Uncordon(ctx context.Context, r *controlpb.UncordonRequest) (*controlpb.UncordonResponse, error) {
	result, err := change(ctx, s, access.Caller.MayOperate, wire.UncordonCommand, r)
	return &controlpb.UncordonResponse{Revision: result.GetRevision()}, err
}
