package service

import (
	"cmp"
	"context"
	"sync"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const maxBatchCalls = 100

// BatchCalls executes takes and resignations concurrently, so that they share log writes. Each has its own result.
func (s *Server) BatchCalls(ctx context.Context, r *controlpb.BatchCallsRequest) (*controlpb.BatchCallsResponse, error) {
	caller, err := member(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.o.Cluster == core.DirectCluster: // a take may wait there for other copies, and would delay the other calls
		return nil, core.Refuse(core.CodeUnsupported, "direct mode serves no batches; send each call alone")
	case len(r.GetCalls()) > maxBatchCalls:
		return nil, core.Invalid("calls", "has %d entries, at most %d are allowed", len(r.GetCalls()), maxBatchCalls)
	}
	results := make([]*controlpb.BatchResult, len(r.GetCalls()))
	var running sync.WaitGroup
	for i, call := range r.GetCalls() {
		if i > 0 { // the request itself has counted as the first call
			if err := s.o.Gate.Limiter.Request(caller); err != nil {
				results[i] = s.refusedInBatch(ctx, err)
				continue
			}
		}
		running.Go(func() {
			result, err := s.callInBatch(ctx, call, r.GetCorrelationId())
			if err != nil {
				result = s.refusedInBatch(ctx, err)
			}
			results[i] = result
		})
	}
	running.Wait()
	return &controlpb.BatchCallsResponse{Results: results}, nil
}

func (s *Server) callInBatch(ctx context.Context, call *controlpb.BatchCall, correlationID string) (*controlpb.BatchResult, error) {
	switch take, resign := call.GetTake(), call.GetResign(); {
	case (take == nil) == (resign == nil):
		return nil, core.Invalid("calls", "each call must have exactly one of take and resign")
	case resign != nil:
		resign.CorrelationId = cmp.Or(resign.CorrelationId, correlationID)
		answer, err := s.Resign(ctx, resign)
		return &controlpb.BatchResult{Resign: answer}, err
	case take.GetWait().AsDuration() > 0:
		return nil, core.Invalid("wait", "is %v, which would delay the other calls of the batch; send this take alone", take.GetWait().AsDuration())
	default:
		take.CorrelationId = cmp.Or(take.CorrelationId, correlationID)
		answer, err := s.TakeRun(ctx, take)
		return &controlpb.BatchResult{Take: answer}, err
	}
}

func (s *Server) refusedInBatch(ctx context.Context, err error) *controlpb.BatchResult {
	if OfContext(err) {
		err = core.Refuse(core.CodeUnavailable, "the call timed out; the outcome is unknown, so retry with the same request id")
	}
	api := APIHTTP
	if overGRPC(ctx) {
		api = streams.APIGRPC
	}
	r := s.RefusalOf(api, controlpb.LeadershipRunService_BatchCalls_FullMethodName, err)
	refusal := &controlpb.BatchRefusal{Code: string(r.Problem.Code), Message: r.Problem.Message, Field: r.Problem.Field}
	if r.After > 0 {
		refusal.RetryAfter = durationpb.New(r.After)
	}
	return &controlpb.BatchResult{Refusal: refusal}
}
