package service_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

type subscription struct {
	t      *testing.T
	stream grpc.ServerStreamingClient[controlpb.LeadershipEvent]
	stop   context.CancelFunc
	last   *controlpb.LeadershipEvent
}

func (st *site) subscribe(req *controlpb.LeadershipSubscribeRequest, certs ...tls.Certificate) *subscription {
	st.t.Helper()
	if certs == nil {
		certs = []tls.Certificate{st.readerCert()}
	}
	ctx, stop := context.WithTimeout(st.t.Context(), time.Minute)
	st.t.Cleanup(stop)
	stream, err := controlpb.NewLeadershipControlServiceClient(st.dial(certs...)).Subscribe(ctx, req)
	if err != nil {
		st.t.Fatal(err)
	}
	return &subscription{t: st.t, stream: stream, stop: stop}
}

func (e *subscription) next() *controlpb.LeadershipEvent {
	e.t.Helper()
	got, err := e.stream.Recv()
	if err != nil {
		e.t.Fatal(err)
	}
	e.last = got
	return got
}

func name(e *controlpb.LeadershipEvent) string {
	return strings.TrimPrefix(e.Kind.String(), "LEADERSHIP_EVENT_KIND_") + " " + e.Scope
}

func (e *subscription) want(want ...string) {
	e.t.Helper()
	for _, w := range want {
		if got := e.next(); name(got) != w {
			e.t.Fatalf("%s at %d.%d, want %s", name(got), got.Revision, got.Ordinal, w)
		}
	}
}

func TestStreamIsSnapshotMarkEventsOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a", "b")
		st.node.SetExpires(42)
		session := st.node.Join("node-1")
		e := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		first := e.next()
		if first.Kind != controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_SNAPSHOT || first.Transport != "HTTP/2.0" || first.Token.GetLeaderId() != "node-1" ||
			first.Token.GetExpiresAt().AsTime().UnixNano() != 42 {
			t.Errorf("first event %v", first)
		}
		e.want("SNAPSHOT b", "OBSERVED ")
		if e.last.Transport != "" || e.last.Reason != core.ReasonSnapshotEnd || e.last.Revision != 4 || e.last.Ordinal != 2 {
			t.Errorf("end of the snapshot %v", e.last)
		}
		st.node.Leave(session)
		e.want("STEPPED_DOWN a", "STEPPED_DOWN b")
	})
}

func TestResumingMissesNothingAndSeesNothingTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a", "b", "c")
		steady := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		steady.want("OBSERVED ")
		flaky := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		flaky.want("OBSERVED ")
		const rounds = 20
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range rounds {
				st.node.Leave(st.node.Join(fmt.Sprintf("node-%d", i)))
			}
		}()
		for i := range rounds * 6 {
			w, g := steady.next(), flaky.next()
			w.Transport, g.Transport = "", ""
			if !proto.Equal(w, g) {
				t.Fatalf("event %d: %v, want %v", i, g, w)
			}
			if i%7 == 0 {
				flaky.stop()
				flaky = st.subscribe(&controlpb.LeadershipSubscribeRequest{FromRevision: flaky.last.Revision, FromOrdinal: flaky.last.Ordinal})
			}
		}
		<-done
	})
}

func TestRenewals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a")
		st.node.SetExpires(100)
		st.node.Join("node-1")
		e := st.subscribe(&controlpb.LeadershipSubscribeRequest{Scope: "a", IncludeRenewals: true})
		e.want("SNAPSHOT a", "OBSERVED ", "RENEWED a")
		if e.last.Revision != 0 || e.last.Token.GetExpiresAt().AsTime().UnixNano() != 100 {
			t.Errorf("renewal %v", e.last)
		}
		st.node.SetExpires(200)
		for e.last.Token.GetExpiresAt().AsTime().UnixNano() != 200 {
			e.want("RENEWED a")
		}
	})
}

func TestRefusals(t *testing.T) {
	for label, tc := range map[string]struct {
		req   *controlpb.LeadershipSubscribeRequest
		certs []tls.Certificate
		code  codes.Code
		field string
	}{
		"malformed scope": {&controlpb.LeadershipSubscribeRequest{Scope: "a b"}, nil, codes.InvalidArgument, "scope"},
		"oversize scope":  {&controlpb.LeadershipSubscribeRequest{Scope: strings.Repeat("a", 1<<16)}, nil, codes.InvalidArgument, "scope"},
		"ordinal alone":   {&controlpb.LeadershipSubscribeRequest{FromOrdinal: 1}, nil, codes.InvalidArgument, "from_ordinal"},
		"no certificate":  {&controlpb.LeadershipSubscribeRequest{}, []tls.Certificate{}, codes.Unauthenticated, ""},
	} {
		virtual.Run(t, label, func(t *testing.T) {
			st := newSite(t)
			_, err := st.subscribe(tc.req, tc.certs...).stream.Recv()
			checkRefusal(t, err, tc.code, tc.field)
		})
	}
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *service.Options) { o.MaxStreams = 1 })
		open := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		open.want("OBSERVED ")
		_, err := st.subscribe(&controlpb.LeadershipSubscribeRequest{}).stream.Recv()
		checkRefusal(t, err, codes.ResourceExhausted, "")
		st.node.SetReady("no registrar")
		_, err = st.subscribe(&controlpb.LeadershipSubscribeRequest{}).stream.Recv()
		checkRefusal(t, err, codes.Unavailable, "")
		if status.Convert(err).Message() != "no registrar" {
			t.Errorf("%v does not say why", err)
		}
	})
}

func checkRefusal(t *testing.T, err error, code codes.Code, field string) {
	t.Helper()
	st := status.Convert(err)
	named, info, retry := "", false, false
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.BadRequest:
			named = d.FieldViolations[0].Field
		case *errdetails.ErrorInfo:
			info = d.Reason != "" && d.Domain != ""
		case *errdetails.RetryInfo:
			retry = true
		}
	}
	wantRetry := code == codes.Unavailable || code == codes.ResourceExhausted
	if st.Code() != code || named != field || !info || retry != wantRetry {
		t.Errorf("%v, details %v; want %v, field %q", err, st.Details(), code, field)
	}
}

func TestGoneHistoryIsAResyncOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		ids := make([]string, 1000)
		for i := range ids {
			ids[i] = fmt.Sprintf("filler/%d", i)
		}
		for range core.MaxHistory/(2*len(ids)) + 2 {
			st.node.Declare(ids...)
			st.node.Retire(ids...)
		}
		st.node.Join("node-1")
		e := st.subscribe(&controlpb.LeadershipSubscribeRequest{Scope: "job", FromRevision: 2, FromOrdinal: 1})
		if first := e.next(); first.Reason != core.ReasonResync || first.Transport != "HTTP/2.0" {
			t.Errorf("first event %v", first)
		}
		e.want("SNAPSHOT job", "OBSERVED ")
	})
}

// A reader that keeps its connection and stops reading is cut, and costs no other
// reader anything.
func TestStoppedReaderIsCutOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *service.Options) { o.WriteTimeout = time.Second })
		stopped := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		stopped.want("OBSERVED ")
		live := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		live.want("OBSERVED ")
		ids := make([]string, 500)
		for i := range ids {
			ids[i] = fmt.Sprintf("filler/%d/%s", i, strings.Repeat("x", 60))
		}
		deadline := time.Now().Add(40 * time.Second)
		for st.server.Streams().Count(telemetry.APIGRPC) == 2 {
			if time.Now().After(deadline) {
				t.Fatal("a reader that stopped is still served")
			}
			st.node.Declare(ids...)
			st.node.Retire(ids...)
			for range 2 * len(ids) {
				live.next()
			}
			time.Sleep(200 * time.Millisecond)
		}
		var err error
		for err == nil { // what was under way before the cut
			_, err = stopped.stream.Recv()
		}
		if status.Code(err) != codes.DeadlineExceeded || !strings.Contains(err.Error(), "reconnect with the last cursor") {
			t.Errorf("cut with %v", err)
		}
	})
}

func TestHealthFollowsReadiness(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		watch, err := healthpb.NewHealthClient(st.dial()).Watch(ctx, &healthpb.HealthCheckRequest{Service: controlpb.LeadershipControlService_ServiceDesc.ServiceName})
		if err != nil {
			t.Fatal(err)
		}
		want := func(status healthpb.HealthCheckResponse_ServingStatus) {
			t.Helper()
			if r, err := watch.Recv(); err != nil || r.Status != status {
				t.Fatalf("%v %v, want %v", r, err, status)
			}
		}
		want(healthpb.HealthCheckResponse_SERVING)
		st.node.SetReady("no registrar")
		want(healthpb.HealthCheckResponse_NOT_SERVING)
		st.node.SetReady("")
		want(healthpb.HealthCheckResponse_SERVING)
		st.server.EndStreams()
		want(healthpb.HealthCheckResponse_NOT_SERVING)
	})
}

func TestStreamOfANodeWithoutTheClusterEndsOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *service.Options) { o.Heartbeat = 5 * time.Millisecond })
		e := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		e.want("OBSERVED ")
		st.node.SetReady("no registrar")
		_, err := e.stream.Recv()
		checkRefusal(t, err, codes.Unavailable, "")
	})
}

func TestEndStreamsEndsThemOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		e := st.subscribe(&controlpb.LeadershipSubscribeRequest{})
		e.want("OBSERVED ")
		st.server.EndStreams()
		_, err := e.stream.Recv()
		checkRefusal(t, err, codes.Unavailable, "")
		if errors.Is(err, io.EOF) {
			t.Error("ended as if there were nothing more")
		}
	})
}

// Over gRPC too a stream tells of members and nodes, and one of a scope of that scope only.
func TestStreamsTellOfMembersAndNodesOverGRPC(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a")
		all, one := st.subscribe(&controlpb.LeadershipSubscribeRequest{}), st.subscribe(&controlpb.LeadershipSubscribeRequest{Scope: "a"})
		const mark = controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_OBSERVED
		if a, b := all.next(), one.next(); a.Kind != mark || b.Kind != mark {
			t.Fatalf("the streams began with %v, %v", a, b)
		}
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{Replica: 1, MaxVersion: registry.ProtocolVersion,
			Node: &logpb.Node{Name: "node-2", PeerAddress: "127.0.0.1:1"}}}})
		st.node.Apply(&logpb.Command{Why: "kernel update", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m", Cordoned: true}}})
		st.node.Apply(&logpb.Command{Why: "more room", Kind: &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: "node-2"}}})
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{
			{Scope: "a", MemberId: "m", Fence: 7, Reason: registry.SplitBrainTwoClaimants}}}}})
		if e := all.next(); e.Kind != controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_MEMBER_CORDONED || e.LeaderId != "m" || e.Why != "kernel update" {
			t.Errorf("cordoned: %v", e)
		}
		if e := all.next(); e.Kind != controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_REGISTRAR_MOVED || e.Subject != "node-2" || e.Why != "more room" {
			t.Errorf("moved: %v", e)
		}
		for _, r := range []*subscription{all, one} {
			if e := r.next(); e.Kind != controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_SPLIT_BRAIN || e.Scope != "a" || e.LeaderId != "m" || e.Token != nil {
				t.Errorf("two claimants: %v", e)
			}
		}
	})
}
