// Package api serves the public API of a node. Each operation is one method of [Server], and is served as both gRPC
// and JSON. The routes come from the protobuf schema.
//
// Every call is authenticated and rate-limited before its request is read. A call that changes the registry is then
// checked against the caller's role and grants, and sent to the log. Reads and event streams use this node's copy
// of the registry.
package api

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/adapters/stream"
	"github.com/omnirelay/leadership/adapters/telemetry"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/audit/auditquery"
	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/internal/legacy/leases"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Source is the node that is asked.
type Source interface {
	stream.Source
	// Do executes a command through the log; a refusal is a *core.Error.
	Do(ctx context.Context, c *logpb.Command) (*core.Result, error)
	// ReadBarrier returns nil once the copy holds all that was acknowledged before the call.
	ReadBarrier(ctx context.Context) error
	// ExpiresAt is when a session ends unless it is renewed before, in Unix nanoseconds.
	ExpiresAt(session core.SessionID) (wall int64)
	// NodesChanged is Changed for whether the node is ready; elections need not close it.
	NodesChanged() <-chan struct{}
	// MemberID names this process's own member, and Held is what it believes at this moment.
	MemberID() string
	Held() (now core.Time, held []lease.Holding)
}

// Attachment is a member's connection to the node's replica.
type Attachment interface {
	// Send hands a message of the member on, or drops it and returns false.
	Send(m core.MemberMessage) bool
	// Break ends the attachment of a connection that broke off.
	Break()
	// Detach ends the attachment.
	Detach()
}

// Signer signs what a session leads.
type Signer interface {
	Sign(c signing.Claims) (token string, err error)
	// Life is how long a signed token is good for.
	Life() time.Duration
}

// Options settle one Server. The first five are required.
type Options struct {
	Source Source
	// Attach connects a member to the replica. deliver is called on the node's loop.
	Attach func(deliver func(core.ReplicaMessage)) (Attachment, error)
	// Gate is what every call passes.
	Gate            access.Gate
	Cluster, NodeID string

	// Open lists the HTTP endpoints that need no credential, beside healthz, readyz and keys: held, leaders,
	// events, audit, metrics.
	Open []string
	// Reserved are the member ids of the cluster's own nodes, beside those of the registry's table. No caller acts
	// as one.
	Reserved []string
	// Signer signs tokens, and Keys are its public keys as a JSON Web Key Set; nil: none are signed.
	Signer Signer
	Keys   func() []byte
	// Others are the grpc addresses of other nodes, for members to go to. Hint names one node, as node, grpc and
	// http, for a caller that this one cannot serve.
	Others func() []string
	Hint   func() map[string]string
	// Peers are the members that this node's gossip sees, without what the registry says of them.
	Peers func() []*controlpb.Peer
	// CertificateEnds is when this node's certificate expires; nil: that is not told.
	CertificateEnds func() time.Time
	// OnMemberCall is called when a member's call is admitted. ctx ends with the call, and conn is nil without TLS. It
	// must not block, and may be nil.
	OnMemberCall func(ctx context.Context, member string, conn *tls.ConnectionState)
	// Audit is the stored audit trail. If it is nil, only the records in the registry's history are served.
	Audit auditquery.Source
	// Settings returns the node's active settings for administrators, as a value that encodes to JSON and holds no
	// secret. It may be nil.
	Settings func() any
	// Store is where the registry is kept: raft, etcd, postgres, redis or s3.
	Store string
	// Epsilon is the error allowed to clocks.
	Epsilon core.Epsilon
	// IgnoreExits refuses the reports of witnesses.
	IgnoreExits bool

	// SessionsPerMember limits the live sessions of one member, and ScopesPerMember the existing scopes that it
	// has declared. The registry enforces both. 0 selects the default.
	SessionsPerMember, ScopesPerMember int
	// MaxStreams bounds the event streams over HTTP, and those over gRPC.
	MaxStreams int
	// MaxBody is the size of an HTTP request's body in bytes.
	MaxBody int64
	// Window is the longest that a call waits for a registrar.
	Window time.Duration
	// WriteTimeout is how long a reader may take for one batch before it is cut.
	WriteTimeout time.Duration
	// Heartbeat is how long an SSE stream may be silent, and half of how long an event stream lives on a node that
	// cannot vouch for its copy.
	Heartbeat time.Duration

	Metrics *telemetry.Metrics
	Logger  *slog.Logger

	// Tests change these.
	operations    services
	requestWithin time.Duration // how long a request may take to arrive
	boottime      func() int64
}

// services are the operations. They find the caller in the context, and answer with a *core.Error, or with the error
// of the context.
type services interface {
	controlpb.LeadershipMemberServiceServer
	controlpb.LeadershipRegistryServiceServer
	controlpb.LeadershipMeshServiceServer
	controlpb.LeadershipJobServiceServer
	controlpb.LeadershipJobKeyServiceServer
	controlpb.LeadershipPlacementServiceServer
	controlpb.LeadershipViewServiceServer
}

// schema is the table of the operations.
var schema = []*grpc.ServiceDesc{
	&controlpb.LeadershipMemberService_ServiceDesc, &controlpb.LeadershipRegistryService_ServiceDesc, &controlpb.LeadershipMeshService_ServiceDesc,
	&controlpb.LeadershipJobService_ServiceDesc, &controlpb.LeadershipJobKeyService_ServiceDesc,
	&controlpb.LeadershipPlacementService_ServiceDesc, &controlpb.LeadershipViewService_ServiceDesc,
}

// Server answers the public API. It is safe for concurrent use.
type Server struct {
	controlpb.UnimplementedLeadershipControlServiceServer
	controlpb.UnimplementedLeadershipMemberServiceServer
	controlpb.UnimplementedLeadershipRegistryServiceServer
	controlpb.UnimplementedLeadershipMeshServiceServer
	controlpb.UnimplementedLeadershipJobServiceServer
	controlpb.UnimplementedLeadershipJobKeyServiceServer
	controlpb.UnimplementedLeadershipPlacementServiceServer
	controlpb.UnimplementedLeadershipViewServiceServer
	controlpb.UnimplementedLeadershipWitnessServiceServer
	o             Options
	life, members context.Context // of all streams, and of those of members
	end, dismiss  context.CancelFunc

	health     *health.Server
	leases     *leases.Leases // serves until protocol 4 is active
	leaseAPI   *leaseapi.Server
	readers    map[string]chan struct{}                    // by API: holds one for each event stream
	encoded    [stream.Batch]atomic.Pointer[encodedRecord] // the latest events, by their number
	weighing   chan struct{}                               // holds one while a copy of the registry is looked at
	maxWeighed int
	searching  chan struct{} // holds one for each search of the stored audit trail
}

// New returns the API. HTTPServer and Register serve it.
func New(o Options) *Server {
	core.DefaultTo(&o.Store, storeRaft)
	core.DefaultTo(&o.Epsilon, core.DefaultEpsilon)
	core.DefaultTo(&o.SessionsPerMember, core.DefaultSessionsPerMember)
	core.DefaultTo(&o.ScopesPerMember, core.DefaultScopesPerMember)
	core.DefaultTo(&o.MaxStreams, 256)
	core.DefaultTo(&o.MaxBody, 64<<10)
	core.DefaultTo(&o.Window, core.DefaultMaxElectionWindow)
	core.DefaultTo(&o.WriteTimeout, 5*time.Second)
	core.DefaultTo(&o.Heartbeat, stream.DefaultHeartbeat)
	core.DefaultTo(&o.requestWithin, 5*time.Second)
	core.DefaultTo(&o.Logger, slog.New(slog.DiscardHandler))
	if o.Metrics == nil {
		o.Metrics = telemetry.NewMetrics(telemetry.Options{Logger: o.Logger, View: o.Source.View})
	}
	if o.boottime == nil {
		o.boottime = clock.Boottime
	}
	s := &Server{
		o: o, health: health.NewServer(), weighing: make(chan struct{}, 1), maxWeighed: maxWeighed, searching: make(chan struct{}, maxSearches),
		readers: map[string]chan struct{}{telemetry.APISSE: make(chan struct{}, o.MaxStreams), telemetry.APIGRPC: make(chan struct{}, o.MaxStreams)},
	}
	core.DefaultTo[services](&s.o.operations, s)
	s.life, s.end = context.WithCancel(context.Background())
	s.members, s.dismiss = context.WithCancel(s.life)
	s.leases, s.leaseAPI = leases.New(s.o.operations, o.Source), leaseapi.New(leaseNode{o.Source, s})
	s.setHealth()
	return s
}

// ifSet calls an optional function.
func ifSet[T any](f func() T) (none T) {
	if f == nil {
		return none
	}
	return f()
}

// DismissMembers sends members to other nodes. Call it before the node hands over, which readers should still see.
func (s *Server) DismissMembers() { s.dismiss() }

// EndStreams ends all streams, refuses new ones and reports NOT_SERVING: a graceful stop of the listeners would wait for them.
func (s *Server) EndStreams() {
	s.end()
	s.health.Shutdown()
}

// read calls f with this node's copy, or refuses because that may be behind without bound.
func (s *Server) read(f func(g *registry.Registry, st replica.Status)) (err error) {
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		if err = st.Doubt(); err == nil {
			f(g, st)
		}
	})
	return err
}
