package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/spare"
)

const (
	// A connection whose last bytes or ping were not acknowledged for deadAfter is given up. etcd
	// allows no more pings than one in pingEvery.
	deadAfter = 2 * time.Second
	pingEvery = 10 * time.Second

	othersWithin = 250 * time.Millisecond // after one member has reported its status to a copy

	minAttempts = 3
	attemptWait = 30 * time.Millisecond // before another attempt
	maxAnswer   = 32 << 20              // bytes, above those of the largest page asked for
)

var (
	errUnsent   = errors.New("nothing was sent")
	errStranger = errors.New("the connection may lead to a different server than the expected one")
)

// server is what lies below a prefix of an etcd cluster, as stores.Cells. It makes its own connections:
// etcd's client repeats writes that may have taken effect, and sends them to whoever answers by then.
type server struct {
	options  Options
	contact  *overtime.Contact
	name     string             // tells its own notifications from those of others
	member   atomic.Uint32      // the endpoint that is asked until it fails, so that one that hangs costs a call or two
	revision atomic.Int64       // of the latest answer
	token    atomic.Value       // of the user, a string
	logins   singleflight.Group // each costs etcd a bcrypt

	compactedAt atomic.Int64 // the revision at which the check of compaction last found nothing wrong

	life       context.Context // ends with Close
	end        context.CancelFunc
	background sync.WaitGroup

	mu          sync.Mutex
	connections map[string]*connection // by endpoint; nil: closed
	countdowns  map[string]countdown   // by cell
}

func newServer(o Options) *server {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Credentials == nil {
		o.Credentials = stores.Secrets{Password: o.Password, TLS: o.TLS}
	}
	s := &server{options: o, name: strconv.FormatUint(rand.Uint64(), 16), connections: map[string]*connection{}}
	s.countdowns = map[string]countdown{}
	s.life, s.end = context.WithCancel(context.Background())
	s.member.Store(rand.Uint32()) // the replicas spread over them
	return s
}

// Spare is part of [spare.Driver]. The new client keeps the token, so it needs no login.
func (s *server) Spare() spare.Driver {
	next := newServer(s.options)
	next.contact, next.name = s.contact, s.name
	next.member.Store(s.member.Load())
	next.revision.Store(s.revision.Load())
	if token := s.token.Load(); token != nil {
		next.token.Store(token)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(next.countdowns, s.countdowns)
	next.background.Go(func() { next.watchCompaction(next.life, compactionCheck) })
	return next
}

// Close is part of stores.Cells.
func (s *server) Close() (err error) {
	s.end()
	s.background.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.connections {
		err = errors.Join(err, c.Close())
	}
	s.connections = nil
	return err
}

// connection is dialled only once, so that all its requests reach the same server.
type connection struct {
	*grpc.ClientConn
	contact  *overtime.Contact
	dialled  atomic.Bool
	identity atomic.Value // of that server once it has answered, a string
	using    sync.RWMutex // read by each request under way
}

func (c *connection) closeWhenUnused() {
	c.using.Lock()
	defer c.using.Unlock()
	_ = c.Close()
}

func (c *connection) dial(ctx context.Context, address string) (net.Conn, error) {
	if c.dialled.Swap(true) {
		return nil, errors.New("the connection broke")
	}
	return c.contact.Timed(resolve.Dialer(&net.Dialer{}))(ctx, "tcp", address)
}

// observed makes a connection report its traffic.
type observed struct {
	credentials.TransportCredentials
	contact *overtime.Contact
}

func (o observed) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return o.TransportCredentials.ClientHandshake(ctx, authority, o.contact.Observe(conn))
}

// connection returns the one to an endpoint, or a new one if that broke. It does not wait.
func (s *server) connection(endpoint string) (c *connection, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connections == nil {
		return nil, errors.New("the store was closed")
	}
	if c = s.connections[endpoint]; c != nil {
		if !c.dialled.Load() || slices.Contains([]connectivity.State{connectivity.Connecting, connectivity.Ready}, c.GetState()) {
			return c, nil
		}
		go c.closeWhenUnused() // a server that shuts down still answers what it has

	}
	scheme, address := splitEndpoint(endpoint)
	security := credentials.NewTLS(s.options.Credentials.Current().TLS)
	if strings.EqualFold(scheme, "http") {
		security = insecure.NewCredentials()
	}
	c = &connection{contact: s.contact}
	c.ClientConn, err = grpc.NewClient("passthrough:///"+address,
		grpc.WithContextDialer(c.dial), grpc.WithTransportCredentials(observed{security, s.contact}), grpc.WithUnaryInterceptor(markUnsent),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: deadAfter}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingEvery, Timeout: deadAfter}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
	if err == nil {
		s.connections[endpoint] = c
	}
	return c, err
}

func splitEndpoint(endpoint string) (scheme, address string) {
	scheme, address, _ = strings.Cut(strings.TrimSuffix(endpoint, "/"), "://")
	return scheme, address
}

// Addresses lets [stores.Open] resolve the endpoints.
func (s *server) Addresses() []string {
	addresses := make([]string, len(s.options.Endpoints))
	for i, endpoint := range s.options.Endpoints {
		_, addresses[i] = splitEndpoint(endpoint)
	}
	return addresses
}

// markUnsent adds errUnsent to the error of a request that no connection took.
func markUnsent(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	var to peer.Peer
	err := invoke(ctx, method, req, reply, cc, append(slices.Clip(opts), grpc.Peer(&to))...)
	if err != nil && to.Addr == nil {
		return fmt.Errorf("%w: %w", errUnsent, err)
	}
	return err
}

// txn is a transaction. One that writes is sent only to the server that it names.
type txn struct {
	writes bool
	server string
	when   []clientv3.Cmp
	then   []clientv3.Op
}

// look reads ops, all as of one instant between call and answer that no
// other write had overtaken: a transaction of nothing but reads, none of them
// serializable, is answered by etcd only after its leader has asked a quorum,
// begun after the request's arrival, whether it still leads (raft's ReadIndex), and
// after the answering member has applied what was committed by then. So the answer
// holds everything acknowledged before, through any member.
func (s *server) look(ctx context.Context, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
	return s.transact(ctx, txn{then: ops})
}

// transact asks one member after the other. A write is tried again only if it certainly changed nothing,
// and so takes effect at most once.
func (s *server) transact(ctx context.Context, t txn) (*clientv3.TxnResponse, error) {
	members := len(s.options.Endpoints)
	for attempt := 1; ; attempt++ {
		member := s.member.Load()
		endpoint := s.options.Endpoints[member%uint32(members)]
		got, err := s.send(ctx, endpoint, t, minAttempts-attempt)
		if err == nil {
			return got, nil
		}
		turnedAway := is(err, errUnsent, rpctypes.ErrNoLeader, rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner))
		silent := codeOf(err) == codes.Unavailable || is(err, context.DeadlineExceeded)
		if turnedAway || silent || codeOf(err) == codes.DeadlineExceeded {
			s.member.CompareAndSwap(member, member+1)
		}
		if again := turnedAway || refusedToken(err) || silent && !t.writes; again && attempt < max(minAttempts, members+1) {
			select {
			case <-time.After(attemptWait):
				continue
			case <-ctx.Done():
			}
		}
		return nil, fmt.Errorf("%s: %w", endpoint, err)
	}
}

// send makes one attempt. A read leaves time for so many later ones, in case this member hangs.
func (s *server) send(ctx context.Context, endpoint string, t txn, later int) (*clientv3.TxnResponse, error) {
	if end, ok := ctx.Deadline(); ok && !t.writes && later > 0 && len(s.options.Endpoints) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(later+1))
		defer cancel()
	}
	c, err := s.connection(endpoint)
	if err != nil {
		return nil, err
	}
	if !c.using.TryRLock() {
		return nil, errUnsent
	}
	defer c.using.RUnlock()
	if identity, _ := c.identity.Load().(string); t.writes && identity != t.server {
		return nil, errStranger
	}
	before, kv := s.revision.Load(), clientv3.NewKVFromKVClient(pb.NewKVClient(c.ClientConn), nil)
	anonymous := s.token.Load() == nil
	// A member that has no leader is to say so at once.
	got, err := kv.Txn(clientv3.WithRequireLeader(s.withToken(ctx))).If(t.when...).Then(t.then...).Commit()
	if anonymous && s.options.Username != "" && is(err, rpctypes.ErrPermissionDenied) {
		err = rpctypes.ErrUserEmpty // without a token, etcd takes the client certificate's name for the user
	}
	if refusedToken(err) && s.options.Username != "" {
		err = cmp.Or(s.logIn(ctx, c), err)
	}
	if err != nil {
		return nil, err
	}
	c.identity.Store(identityOf(got.Header))
	s.revision.Store(got.Header.Revision)
	if got.Header.Revision < before { // whether this log lost something, the marks of the replicas tell
		s.options.Logger.Warn("etcd rolled back to an older state, as after a restore from a backup", "revision", got.Header.Revision, "before", before)
	}
	return got, nil
}

// identityOf is the id of the etcd cluster. A cluster that etcdctl makes from a
// backup has another one, unless the operator gives it the very members and token
// of the old; and a copy of a member's files, put back in its place, has the same. Neither
// can be told from the server's answers alone; the marks of the replicas tell.
func identityOf(header *pb.ResponseHeader) string { return fmt.Sprintf("%016x", header.ClusterId) }

func refusedToken(err error) bool {
	return is(err, rpctypes.ErrInvalidAuthToken, rpctypes.ErrUserEmpty, rpctypes.ErrAuthOldRevision)
}

// logIn gets a new token. The old one is not sent along, which etcd 3.4 would refuse.
func (s *server) logIn(ctx context.Context, c *connection) error {
	_, err, _ := s.logins.Do(c.Target(), func() (any, error) {
		got, err := pb.NewAuthClient(c.ClientConn).Authenticate(ctx, &pb.AuthenticateRequest{Name: s.options.Username, Password: s.options.Credentials.Current().Password})
		if err == nil {
			s.token.Store(got.Token)
		}
		return got, err
	})
	return clientv3.ContextError(ctx, err)
}

func (s *server) withToken(ctx context.Context) context.Context {
	if token, ok := s.token.Load().(string); ok {
		return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	}
	return ctx
}
