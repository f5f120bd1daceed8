package api

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// fakeService answers every operation with what reply says, and keeps what it was asked.
type fakeService struct {
	apitest.Unimplemented

	mu      sync.Mutex
	reply   reply
	request proto.Message
	caller  access.Caller
}

type reply func(ctx context.Context, request proto.Message) (proto.Message, error)

// answer sets the reply to every request. It takes the lock because nothing else orders this with a request over HTTP/3:
// the race detector sees no order in datagrams.
func (s *fakeService) answer(r reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reply = r
}

func ask[R proto.Message](s *fakeService, ctx context.Context, request proto.Message) (answer R, err error) {
	s.mu.Lock()
	s.request = proto.Clone(request)
	s.caller = access.CallerFrom(ctx)
	reply := s.reply
	s.mu.Unlock()
	if reply == nil {
		return answer.ProtoReflect().New().Interface().(R), nil
	}
	m, err := reply(ctx, request)
	if err != nil {
		return answer, err
	}
	return m.(R), nil
}

// last is the last request and who made it.
func (s *fakeService) last() (proto.Message, access.Caller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.request, s.caller
}

func (s *fakeService) OpenSession(ctx context.Context, r *controlpb.OpenSessionRequest) (*controlpb.OpenSessionResponse, error) {
	return ask[*controlpb.OpenSessionResponse](s, ctx, r)
}

func (s *fakeService) KeepAlive(ctx context.Context, r *controlpb.KeepAliveRequest) (*controlpb.KeepAliveResponse, error) {
	return ask[*controlpb.KeepAliveResponse](s, ctx, r)
}

func (s *fakeService) CloseSession(ctx context.Context, r *controlpb.CloseSessionRequest) (*controlpb.CloseSessionResponse, error) {
	return ask[*controlpb.CloseSessionResponse](s, ctx, r)
}

func (s *fakeService) Stand(ctx context.Context, r *controlpb.StandRequest) (*controlpb.StandResponse, error) {
	return ask[*controlpb.StandResponse](s, ctx, r)
}

func (s *fakeService) Withdraw(ctx context.Context, r *controlpb.WithdrawRequest) (*controlpb.WithdrawResponse, error) {
	return ask[*controlpb.WithdrawResponse](s, ctx, r)
}

func (s *fakeService) Resign(ctx context.Context, r *controlpb.ResignRequest) (*controlpb.ResignResponse, error) {
	return ask[*controlpb.ResignResponse](s, ctx, r)
}

func (s *fakeService) SignToken(ctx context.Context, r *controlpb.SignTokenRequest) (*controlpb.SignTokenResponse, error) {
	return ask[*controlpb.SignTokenResponse](s, ctx, r)
}

func (s *fakeService) ListLeaders(ctx context.Context, r *controlpb.ListLeadersRequest) (*controlpb.ListLeadersResponse, error) {
	return ask[*controlpb.ListLeadersResponse](s, ctx, r)
}

func (s *fakeService) ListScopes(ctx context.Context, r *controlpb.ListScopesRequest) (*controlpb.ListScopesResponse, error) {
	return ask[*controlpb.ListScopesResponse](s, ctx, r)
}

func (s *fakeService) ListSessions(ctx context.Context, r *controlpb.ListSessionsRequest) (*controlpb.ListSessionsResponse, error) {
	return ask[*controlpb.ListSessionsResponse](s, ctx, r)
}

func (s *fakeService) ReadAudit(ctx context.Context, r *controlpb.ReadAuditRequest) (*controlpb.ReadAuditResponse, error) {
	return ask[*controlpb.ReadAuditResponse](s, ctx, r)
}

func (s *fakeService) DeclareScopes(ctx context.Context, r *controlpb.DeclareScopesRequest) (*controlpb.DeclareScopesResponse, error) {
	return ask[*controlpb.DeclareScopesResponse](s, ctx, r)
}

func (s *fakeService) RetireScopes(ctx context.Context, r *controlpb.RetireScopesRequest) (*controlpb.RetireScopesResponse, error) {
	return ask[*controlpb.RetireScopesResponse](s, ctx, r)
}

func (s *fakeService) Transfer(ctx context.Context, r *controlpb.TransferRequest) (*controlpb.TransferResponse, error) {
	return ask[*controlpb.TransferResponse](s, ctx, r)
}

func (s *fakeService) CancelTransfer(ctx context.Context, r *controlpb.CancelTransferRequest) (*controlpb.CancelTransferResponse, error) {
	return ask[*controlpb.CancelTransferResponse](s, ctx, r)
}

func (s *fakeService) Cordon(ctx context.Context, r *controlpb.CordonRequest) (*controlpb.CordonResponse, error) {
	return ask[*controlpb.CordonResponse](s, ctx, r)
}

func (s *fakeService) Uncordon(ctx context.Context, r *controlpb.UncordonRequest) (*controlpb.UncordonResponse, error) {
	return ask[*controlpb.UncordonResponse](s, ctx, r)
}

func (s *fakeService) Rebalance(ctx context.Context, r *controlpb.RebalanceRequest) (*controlpb.RebalanceResponse, error) {
	return ask[*controlpb.RebalanceResponse](s, ctx, r)
}

func (s *fakeService) ListPeers(ctx context.Context, r *controlpb.ListPeersRequest) (*controlpb.ListPeersResponse, error) {
	return ask[*controlpb.ListPeersResponse](s, ctx, r)
}

func (s *fakeService) ReadStatus(ctx context.Context, r *controlpb.ReadStatusRequest) (*controlpb.ReadStatusResponse, error) {
	return ask[*controlpb.ReadStatusResponse](s, ctx, r)
}

func (s *fakeService) ListNodes(ctx context.Context, r *controlpb.ListNodesRequest) (*controlpb.ListNodesResponse, error) {
	return ask[*controlpb.ListNodesResponse](s, ctx, r)
}

func (s *fakeService) AddNode(ctx context.Context, r *controlpb.AddNodeRequest) (*controlpb.AddNodeResponse, error) {
	return ask[*controlpb.AddNodeResponse](s, ctx, r)
}

func (s *fakeService) RemoveNode(ctx context.Context, r *controlpb.RemoveNodeRequest) (*controlpb.RemoveNodeResponse, error) {
	return ask[*controlpb.RemoveNodeResponse](s, ctx, r)
}

func (s *fakeService) ReplaceNode(ctx context.Context, r *controlpb.ReplaceNodeRequest) (*controlpb.ReplaceNodeResponse, error) {
	return ask[*controlpb.ReplaceNodeResponse](s, ctx, r)
}

func (s *fakeService) MoveRegistrar(ctx context.Context, r *controlpb.MoveRegistrarRequest) (*controlpb.MoveRegistrarResponse, error) {
	return ask[*controlpb.MoveRegistrarResponse](s, ctx, r)
}

func (s *fakeService) BeginRun(ctx context.Context, r *controlpb.BeginRunRequest) (*controlpb.BeginRunResponse, error) {
	return ask[*controlpb.BeginRunResponse](s, ctx, r)
}

func (s *fakeService) ListJobs(ctx context.Context, r *controlpb.ListJobsRequest) (*controlpb.ListJobsResponse, error) {
	return ask[*controlpb.ListJobsResponse](s, ctx, r)
}

func (s *fakeService) TakeRun(ctx context.Context, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	return ask[*controlpb.TakeRunResponse](s, ctx, r)
}

func (s *fakeService) BatchCalls(ctx context.Context, r *controlpb.BatchCallsRequest) (*controlpb.BatchCallsResponse, error) {
	return ask[*controlpb.BatchCallsResponse](s, ctx, r)
}

func (s *fakeService) AwaitKey(ctx context.Context, r *controlpb.AwaitKeyRequest) (*controlpb.AwaitKeyResponse, error) {
	return ask[*controlpb.AwaitKeyResponse](s, ctx, r)
}

func (s *fakeService) CompleteKey(ctx context.Context, r *controlpb.CompleteKeyRequest) (*controlpb.CompleteKeyResponse, error) {
	return ask[*controlpb.CompleteKeyResponse](s, ctx, r)
}

func (s *fakeService) ForgetKey(ctx context.Context, r *controlpb.ForgetKeyRequest) (*controlpb.ForgetKeyResponse, error) {
	return ask[*controlpb.ForgetKeyResponse](s, ctx, r)
}

func (s *fakeService) Assign(ctx context.Context, r *controlpb.AssignRequest) (*controlpb.AssignResponse, error) {
	return ask[*controlpb.AssignResponse](s, ctx, r)
}

func (s *fakeService) ListAssignments(ctx context.Context, r *controlpb.ListAssignmentsRequest) (*controlpb.ListAssignmentsResponse, error) {
	return ask[*controlpb.ListAssignmentsResponse](s, ctx, r)
}

func (s *fakeService) ListProcesses(ctx context.Context, r *controlpb.ListProcessesRequest) (*controlpb.ListProcessesResponse, error) {
	return ask[*controlpb.ListProcessesResponse](s, ctx, r)
}

func (s *fakeService) CordonProcess(ctx context.Context, r *controlpb.CordonProcessRequest) (*controlpb.CordonProcessResponse, error) {
	return ask[*controlpb.CordonProcessResponse](s, ctx, r)
}

func (s *fakeService) UncordonProcess(ctx context.Context, r *controlpb.UncordonProcessRequest) (*controlpb.UncordonProcessResponse, error) {
	return ask[*controlpb.UncordonProcessResponse](s, ctx, r)
}

func (s *fakeService) DrainZone(ctx context.Context, r *controlpb.DrainZoneRequest) (*controlpb.DrainZoneResponse, error) {
	return ask[*controlpb.DrainZoneResponse](s, ctx, r)
}

func (s *fakeService) UndrainZone(ctx context.Context, r *controlpb.UndrainZoneRequest) (*controlpb.UndrainZoneResponse, error) {
	return ask[*controlpb.UndrainZoneResponse](s, ctx, r)
}

func (s *fakeService) ListZones(ctx context.Context, r *controlpb.ListZonesRequest) (*controlpb.ListZonesResponse, error) {
	return ask[*controlpb.ListZonesResponse](s, ctx, r)
}

func (s *fakeService) CordonScopes(ctx context.Context, r *controlpb.CordonScopesRequest) (*controlpb.CordonScopesResponse, error) {
	return ask[*controlpb.CordonScopesResponse](s, ctx, r)
}

func (s *fakeService) UncordonScopes(ctx context.Context, r *controlpb.UncordonScopesRequest) (*controlpb.UncordonScopesResponse, error) {
	return ask[*controlpb.UncordonScopesResponse](s, ctx, r)
}

func (s *fakeService) ListScopeCordons(ctx context.Context, r *controlpb.ListScopeCordonsRequest) (*controlpb.ListScopeCordonsResponse, error) {
	return ask[*controlpb.ListScopeCordonsResponse](s, ctx, r)
}

func (s *fakeService) ExplainScope(ctx context.Context, r *controlpb.ExplainScopeRequest) (*controlpb.ExplainScopeResponse, error) {
	return ask[*controlpb.ExplainScopeResponse](s, ctx, r)
}

func (s *fakeService) AwaitView(ctx context.Context, r *controlpb.AwaitViewRequest) (*controlpb.AwaitViewResponse, error) {
	return ask[*controlpb.AwaitViewResponse](s, ctx, r)
}

func (s *fakeService) SummarizeShards(ctx context.Context, r *controlpb.SummarizeShardsRequest) (*controlpb.SummarizeShardsResponse, error) {
	return ask[*controlpb.SummarizeShardsResponse](s, ctx, r)
}

func (s *fakeService) DeclareShards(ctx context.Context, r *controlpb.DeclareShardsRequest) (*controlpb.DeclareShardsResponse, error) {
	return ask[*controlpb.DeclareShardsResponse](s, ctx, r)
}

func (s *fakeService) JoinShards(ctx context.Context, r *controlpb.JoinShardsRequest) (*controlpb.JoinShardsResponse, error) {
	return ask[*controlpb.JoinShardsResponse](s, ctx, r)
}

func (s *fakeService) ExplainWait(ctx context.Context, r *controlpb.ExplainWaitRequest) (*controlpb.ExplainWaitResponse, error) {
	return ask[*controlpb.ExplainWaitResponse](s, ctx, r)
}
