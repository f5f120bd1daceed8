package service

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// ReadBarrier is [Server.Barrier] within the node's window. It is part of leaseapi.Node.
func (s *Server) ReadBarrier(ctx context.Context) error {
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	return s.Barrier(ctx)
}

// WriteLease is part of leaseapi.Node. The Lease API has checked the caller's grants.
func (s *Server) WriteLease(ctx context.Context, w *logpb.WriteLease) (*core.Result, error) {
	caller := access.CallerFrom(ctx)
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	if w.MemberId != "" {
		if err := s.actAs(caller, w.MemberId); err != nil {
			return nil, err
		}
	}
	c := &logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: w}}
	if w.MemberId != "" || caller.MayAdmin() != nil {
		c.Quota = s.quotaOf(caller)
	}
	return s.Execute(ctx, caller, c)
}
