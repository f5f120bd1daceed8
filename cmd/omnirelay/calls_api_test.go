//go:build unix

package main_test

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/member/witness"
	pb "github.com/omnirelay/leadership/wire/controlpb"
)

// methods returns the methods of all services in the public schema.
func methods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_leadership_control_proto.Package(), func(f protoreflect.FileDescriptor) bool {
		for s := range f.Services().Len() {
			list := f.Services().Get(s).Methods()
			for m := range list.Len() {
				all[string(list.Get(m).Name())] = list.Get(m)
			}
		}
		return true
	})
	return all
}

func methodNames(testing.TB) (names []string) {
	for name := range methods() {
		names = append(names, name)
	}
	return names
}

// rpc calls a method over gRPC. It reads all pages of a list.
func rpc(name string, request func(*world) proto.Message) call {
	return call{name: name, prepare: func(w *world) func() error {
		m, r := methods()[name], request(w).ProtoReflect()
		path, answers := fmt.Sprintf("/%s/%s", m.Parent().FullName(), name), must(protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName()))
		next, after := m.Output().Fields().ByName("next"), m.Input().Fields().ByName("after")
		return func() error {
			for {
				answer := answers.New()
				if err := w.conn.Invoke(w.Context(), path, r.Interface(), answer.Interface()); err != nil || after == nil || next == nil || !answer.Has(next) {
					return err
				}
				r.Set(after, answer.Get(next))
			}
		}
	}}
}

// fixed is an [rpc] whose request needs nothing from the world.
func fixed(name string, request proto.Message) call {
	return rpc(name, func(*world) proto.Message { return proto.Clone(request) })
}

// stream is a call whose context ends when it returns.
func stream(name string, read func(ctx context.Context, w *world) error) call {
	return call{name: name, prepare: func(w *world) func() error {
		w.closeSessions()
		return func() error {
			ctx, cancel := context.WithCancel(w.Context())
			defer cancel()
			return read(ctx, w)
		}
	}}
}

// receiveUntil reads a stream up to a message.
func receiveUntil[M any](s interface{ Recv() (M, error) }, last func(M) bool) error {
	for {
		if m, err := s.Recv(); err != nil || last(m) {
			return err
		}
	}
}

func methodCalls() []call {
	const oneNode = "changes the nodes, of which the benchmark has one; its time is that of copying a snapshot or of an election"
	all := []call{
		{name: "AddNode", untimed: oneNode}, {name: "RemoveNode", untimed: oneNode}, {name: "ReplaceNode", untimed: oneNode}, {name: "MoveRegistrar", untimed: oneNode},
	}
	for _, more := range [][]call{readCalls(), streamCalls(), memberCalls(), jobCalls(), operatorCalls()} {
		all = append(all, more...)
	}
	return all
}

func readCalls() []call {
	return []call{
		fixed("ReadStatus", &pb.ReadStatusRequest{}),
		fixed("ListNodes", &pb.ListNodesRequest{}),
		fixed("ListPeers", &pb.ListPeersRequest{}),
		rpc("ListPeers", func(w *world) proto.Message { return &pb.ListPeersRequest{MemberId: w.first.member} }).as("of one member"),
		fixed("ListProcesses", &pb.ListProcessesRequest{}),
		fixed("ListProcesses", &pb.ListProcessesRequest{Scope: "shard/" + firstSet + "/*"}).as("of one set"),
		fixed("ListSessions", &pb.ListSessionsRequest{}),
		fixed("ListZones", &pb.ListZonesRequest{}),
		fixed("ListLeaders", &pb.ListLeadersRequest{}).of("members"),
		fixed("ListScopes", &pb.ListScopesRequest{}),
		fixed("ListScopes", &pb.ListScopesRequest{Scope: firstShard}).as("of one scope"),
		fixed("ListAssignments", &pb.ListAssignmentsRequest{}),
		fixed("ListScopeCordons", &pb.ListScopeCordonsRequest{}),
		fixed("ListJobs", &pb.ListJobsRequest{}),
		fixed("SummarizeShards", &pb.SummarizeShardsRequest{Name: firstSet}),
		fixed("ExplainScope", &pb.ExplainScopeRequest{Scope: firstShard}),
		rpc("ExplainScope", func(*world) proto.Message { return &pb.ExplainScopeRequest{Scope: firstShard, At: timestamppb.Now()} }).as("in the past"),
		rpc("ExplainWait", func(w *world) proto.Message {
			return &pb.ExplainWaitRequest{Scope: stageScope, Session: w.session(standFor(&logpb.Selector{Id: stageScope}))}
		}),
		fixed("ReadAudit", &pb.ReadAuditRequest{}),
		fixed("ReadAudit", &pb.ReadAuditRequest{After: proto.Uint64(0), SkipMissing: true}).as("from the oldest"),
		fixed("ReadAudit", &pb.ReadAuditRequest{Scope: firstJob}).as("of an old scope"),
		fixed("ReadAudit", &pb.ReadAuditRequest{CorrelationId: "unknown"}).as("without a match"),
		rpc("ReadAudit", func(w *world) proto.Message { return &pb.ReadAuditRequest{MemberId: w.first.member + "/gone"} }).as("of an unknown process"),
		fixed("Rebalance", &pb.RebalanceRequest{DryRun: true}).as("as a dry run"),
	}
}

func streamCalls() []call {
	return []call{
		stream("Subscribe", func(ctx context.Context, w *world) error {
			s := must(pb.NewLeadershipControlServiceClient(w.conn).Subscribe(ctx, &pb.LeadershipSubscribeRequest{}))
			return receiveUntil(s, func(e *pb.LeadershipEvent) bool { return e.GetReason() == core.ReasonSnapshotEnd })
		}).as("up to the end of its snapshot").of("sets"),
		stream("FollowRoutes", func(ctx context.Context, w *world) error {
			s := must(pb.NewLeadershipRouteServiceClient(w.conn).FollowRoutes(ctx))
			return cmp.Or(s.Send(&pb.FollowRoutesRequest{}), receiveUntil(s, func(b *pb.RouteBatch) bool {
				return b.GetConfirm() && s.Send(&pb.FollowRoutesRequest{}) != nil || b.GetKind() == pb.RouteBatchKind_ROUTE_BATCH_KIND_UPDATE
			}))
		}).as("up to the end of its snapshot"),
		stream("Attach", func(ctx context.Context, w *world) error {
			s := must(pb.NewLeadershipMemberServiceClient(w.conn).Attach(ctx))
			open := &pb.AttachRequest{Kind: &pb.AttachRequest_OpenSession{OpenSession: w.openRequest()}}
			return cmp.Or(s.Send(open), receiveUntil(s, func(r *pb.AttachResponse) bool { return r.GetReply() != nil }))
		}).as("up to its session"),
	}
}

func (w *world) openRequest(stands ...*pb.Wish) *pb.OpenSessionRequest {
	return &pb.OpenSessionRequest{RequestId: newName(), MemberId: callerMember, Process: newName(), Ttl: durationpb.New(core.MaxDirectTTL), Stands: stands}
}

func (w *world) takeRequest() *pb.TakeRunRequest {
	w.closeSessions()
	return &pb.TakeRunRequest{RequestId: newName(), CallId: newName(), Scope: w.spareScope(), Key: "first", Open: w.openRequest(), ShareSession: true}
}

func memberCalls() []call {
	allShards := &pb.Selector{Kind: core.KindShard}
	return []call{
		rpc("OpenSession", func(w *world) proto.Message { w.closeSessions(); return w.openRequest(&pb.Wish{Selector: allShards}) }),
		rpc("KeepAlive", func(w *world) proto.Message {
			return &pb.KeepAliveRequest{Session: uint64(w.ownScope().Session), Number: 1}
		}),
		rpc("AwaitView", func(w *world) proto.Message { return &pb.AwaitViewRequest{Session: uint64(w.ownScope().Session)} }),
		rpc("CloseSession", func(w *world) proto.Message { return &pb.CloseSessionRequest{Session: uint64(w.ownScope().Session)} }),
		rpc("Stand", func(w *world) proto.Message { return &pb.StandRequest{Session: w.session(), Selector: allShards} }),
		rpc("Withdraw", func(w *world) proto.Message {
			return &pb.WithdrawRequest{Session: w.session(standFor(&logpb.Selector{Kind: core.KindShard})), Selector: allShards}
		}),
		rpc("Resign", func(w *world) proto.Message {
			t := w.ownScope()
			return &pb.ResignRequest{Session: uint64(t.Session), GivenUp: []*pb.Claim{{Scope: t.Scope, FenceToken: t.Fence}}}
		}),
		rpc("SignToken", func(w *world) proto.Message {
			t := w.ownScope()
			return &pb.SignTokenRequest{Session: uint64(t.Session), Scope: t.Scope, FenceToken: t.Fence}
		}).in(nodesMode),
		rpc("ReportExit", func(w *world) proto.Message {
			key, open := witness.NewKey(), w.opening(worker{member: callerMember})
			open.GetOpenSession().Labels = key.Label(nil)
			w.do(open)
			return &pb.ReportExitRequest{Key: string(key)}
		}),
		rpc("Assign", func(w *world) proto.Message {
			t := w.ownScope()
			return &pb.AssignRequest{CoordinatorScope: t.Scope, FenceToken: t.Fence, Placements: []*pb.Placement{{MemberId: callerMember, Scopes: []string{t.Scope}}}}
		}),
	}
}

func jobCalls() []call {
	return []call{
		rpc("BeginRun", func(w *world) proto.Message {
			t := w.ownScope()
			return &pb.BeginRunRequest{Session: uint64(t.Session), Scope: t.Scope, FenceToken: t.Fence, Key: newName()}
		}),
		rpc("TakeRun", func(w *world) proto.Message { return w.takeRequest() }),
		rpc("BatchCalls", func(w *world) proto.Message {
			return &pb.BatchCallsRequest{Calls: []*pb.BatchCall{{Take: w.takeRequest()}}}
		}).in(nodesMode),
		fixed("AwaitKey", &pb.AwaitKeyRequest{Scope: firstJob, Key: "first"}),
		rpc("CompleteKey", func(*world) proto.Message { return &pb.CompleteKeyRequest{Scope: firstJob, Key: newName()} }),
		rpc("ForgetKey", func(w *world) proto.Message { return &pb.ForgetKeyRequest{Scope: firstJob, Key: w.doneKey()} }),
	}
}

func operatorCalls() []call {
	return []call{
		rpc("DeclareScopes", func(*world) proto.Message {
			return &pb.DeclareScopesRequest{Scopes: []*pb.ScopeSpec{{Id: "spare/" + newName()}}}
		}),
		rpc("RetireScopes", func(w *world) proto.Message { return &pb.RetireScopesRequest{Scopes: []string{w.spareScope()}} }),
		rpc("Transfer", func(w *world) proto.Message {
			_, standby := w.actors()
			return &pb.TransferRequest{Scope: stageScope, ToMember: standby}
		}),
		rpc("CancelTransfer", func(w *world) proto.Message { return &pb.CancelTransferRequest{Scope: w.askedScope()} }),
		rpc("CordonScopes", func(w *world) proto.Message {
			w.uncordonStage()
			return &pb.CordonScopesRequest{Scopes: []string{stageScope}}
		}),
		fixed("UncordonScopes", &pb.UncordonScopesRequest{Scopes: []string{stageScope}}),
		rpc("Cordon", func(w *world) proto.Message {
			w.uncordon(&logpb.Cordon{MemberId: w.first.member})
			return &pb.CordonRequest{MemberId: w.first.member}
		}),
		rpc("Uncordon", func(w *world) proto.Message {
			w.cordon(&logpb.Cordon{MemberId: w.first.member})
			return &pb.UncordonRequest{MemberId: w.first.member}
		}),
		rpc("DeclareShards", func(w *world) proto.Message {
			set := newName()
			w.afterCall(func() { w.leader(shardset.Scope(set, 0)) })
			return &pb.DeclareShardsRequest{Name: set, Count: 1}
		}),
		rpc("JoinShards", func(w *world) proto.Message {
			set := newName()
			w.afterCall(func() { w.leader(shardset.Scope(set, 0)) })
			return &pb.JoinShardsRequest{Name: set, Count: 1, Session: w.session()}
		}),
		// The workers never hand over, so the rows that ask them come last.
		rpc("CordonProcess", func(w *world) proto.Message {
			w.uncordon(&logpb.Cordon{MemberId: w.first.member, Process: w.first.process})
			return &pb.CordonProcessRequest{MemberId: w.first.member, Process: w.first.process, Drain: true}
		}).as("with a drain"),
		rpc("UncordonProcess", func(w *world) proto.Message {
			w.cordon(&logpb.Cordon{MemberId: w.first.member, Process: w.first.process, Drain: true})
			return &pb.UncordonProcessRequest{MemberId: w.first.member, Process: w.first.process}
		}),
		rpc("DrainZone", func(w *world) proto.Message {
			w.uncordon(&logpb.Cordon{Label: "zone=" + w.first.zone})
			return &pb.DrainZoneRequest{Zone: w.first.zone}
		}),
		rpc("UndrainZone", func(w *world) proto.Message {
			w.cordon(&logpb.Cordon{Label: "zone=" + w.first.zone, Drain: true})
			return &pb.UndrainZoneRequest{Zone: w.first.zone}
		}),
	}
}
