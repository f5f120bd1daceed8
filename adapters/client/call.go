package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/renewal"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// caller holds the connections to the nodes, and makes calls on them. It implements [grpc.ClientConnInterface].
type caller struct {
	*common
	nodes     nodes
	calls     *endpoints // of Invoke
	conns     *connections
	bulkConns *connections      // for lists and events; the same as conns if no renewal can wait behind them
	contact   *overtime.Contact // with the nodes
	link      func() linkStatus

	learning bool // guarded by mu
}

func newCaller(shared *common, dial Dialer, contact *overtime.Contact) *caller {
	c := &caller{common: shared, conns: newConnections(dial), contact: contact}
	if c.bulkConns = c.conns; c.o.campaigns() && c.o.Copy == nil {
		c.bulkConns = newConnections(dial)
	}
	c.nodes.configure(&c.o)
	c.calls = c.nodes.inTurn(minCallPause, maxCallPause)
	return c
}

func (c *caller) close() error { return errors.Join(c.conns.close(), c.bulkConns.close()) }

// use returns the connection to an address for the member's stream. The caller must release it.
func (c *caller) use(address string) (*connection, error) { return c.conns.use(address) }

// prefer sends calls to the node that has welcomed the member, so that one connection will do.
func (c *caller) prefer(address string) {
	c.nodes.accepted.Store(true)
	c.calls.prefer(address)
}

func (c *caller) awaitsRenewal(err error) bool { return c.nodes.awaitsRenewal(err) }

func (c *caller) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	c.keepUp()
	failed := map[string]error{} // the last one of each node
	refused, downgraded := false, false
	for ctx.Err() == nil {
		address, ok := c.calls.next(ctx, "")
		if !ok {
			break
		}
		retry, err := c.invokeAt(ctx, address, method, args, reply, options)
		if retry && refusesCredential(err) {
			refused = true
			retry, err = c.invokeAt(ctx, address, method, args, reply, options)
		}
		if !retry || status.Code(err) == codes.Unauthenticated {
			return noteOldNode(err)
		}
		if ctx.Err() != nil && len(failed) > 0 {
			break // what nodes said before tells more
		}
		if isTimeout(err) && c.o.campaigns() && !downgraded { // UDP may be cut, or the nodes too busy for two handshakes
			options, downgraded = append(slices.Clip(options), transport.Downgrade{}), true
		}
		failed[address] = fmt.Errorf("%s: %w", address, err)
		if all := inOrder(failed); len(all) >= len(c.nodes.all()) && !slices.ContainsFunc(all, isThere) {
			if refusal := c.nodes.refusal.Load(); refusal != nil && (refused || slices.ContainsFunc(all, failsInTLS)) {
				all = slices.Insert(all, 0, *refusal) // it explains the failed handshakes, and gives the error its code
			}
			return errors.Join(all...)
		}
	}
	if len(failed) == 0 {
		return status.FromContextError(ctx.Err()).Err()
	}
	return errors.Join(inOrder(failed)...)
}

func refusesCredential(err error) bool {
	return status.Code(err) == codes.Unauthenticated || errors.Is(err, renewal.ErrRenewed)
}

// failsInTLS reads the error's text, because gRPC keeps nothing else of a failed handshake.
func failsInTLS(err error) bool { return strings.Contains(err.Error(), "tls: ") }

func inOrder(failed map[string]error) (all []error) {
	for _, address := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, failed[address])
	}
	return all
}

// invokeAt calls one node, and reports whether the call is worth repeating.
func (c *caller) invokeAt(ctx context.Context, address, method string, args, reply any, options []grpc.CallOption) (retry bool, err error) {
	conn, err := c.poolFor(address, args).use(address)
	if err != nil {
		return false, err
	}
	defer conn.release()
	limited, cancel := context.WithTimeout(ctx, c.calls.timeout(address)+heldFor(options))
	defer cancel()
	err = conn.Invoke(limited, method, args, reply, withoutLongPoll(options)...)
	if end, bounded := ctx.Deadline(); bounded && !time.Now().Before(end) {
		<-ctx.Done() // gRPC reads the clock, and may have seen the end before the timer has fired
	}
	switch after, _ := advice(err); {
	case status.Code(err) == codes.Canceled:
		return false, err
	case conn.mayHaveOldCertificate(err):
		c.retireRefused(conn, err)
		return true, err
	case !unanswered(err) && (after == 0 || status.Code(err) != codes.ResourceExhausted):
		c.reached(conn)
		conn.delivered()
		c.noteAnswer()
		c.calls.prefer(address)
		c.nodes.accepted.CompareAndSwap(false, err == nil) // the caller of a job may wait without a stream
		return false, err
	case isList(args) && status.Code(err) == codes.ResourceExhausted: // other calls need not wait, or move to another node
		c.reached(conn)
		backoff.Sleep(ctx, min(after+backoff.Jitter(after), maxRetryAfter))
		return true, err
	case ctx.Err() == nil: // a caller's deadline may be shorter than a handshake, and must not end the connection
		c.failed(conn, err)
	}
	c.calls.refused(address, err)
	return true, err
}

// isList reports whether the answer to a request can be long.
func isList(request any) bool {
	if _, audit := request.(*controlpb.ReadAuditRequest); audit {
		return true
	}
	_, paged := request.(interface{ GetPageSize() uint32 })
	scoped, ok := request.(interface{ GetScope() string })
	return paged && (!ok || scoped.GetScope() == "" || strings.HasSuffix(scoped.GetScope(), "*"))
}

// poolFor keeps a list off the connection that carries renewals. Behind a load balancer, the second connection may reach a node
// that lacks this client's last write, so there only a linearizable list uses it.
func (c *caller) poolFor(address string, request any) *connections {
	read, ok := request.(interface{ GetLinearizable() bool })
	if isList(request) && (ok && read.GetLinearizable() || !c.nodes.mayBalance(address)) {
		return c.bulkConns
	}
	return c.conns
}

// longPoll is the option of a call that the node may hold for that long before it answers.
type longPoll struct {
	grpc.EmptyCallOption
	wait time.Duration
}

func heldFor(options []grpc.CallOption) time.Duration {
	for _, o := range options {
		if poll, ok := o.(longPoll); ok {
			return poll.wait
		}
	}
	return 0
}

// withoutLongPoll removes that option, because a channel sends a call with an unknown option over HTTP/2.
func withoutLongPoll(options []grpc.CallOption) []grpc.CallOption {
	return slices.DeleteFunc(slices.Clone(options), func(o grpc.CallOption) bool { _, is := o.(longPoll); return is })
}

func (c *caller) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	address, _ := c.calls.pick(time.Now(), "")
	pool := c.conns
	if method == controlpb.LeadershipControlService_Subscribe_FullMethodName {
		pool = c.bulkConns
	}
	conn, release, err := pool.useForStream(address)
	if err != nil {
		return nil, err
	}
	stream, err := conn.NewStream(ctx, desc, method, options...)
	if err != nil {
		if ctx.Err() == nil {
			c.failed(conn, err)
			c.calls.refused(address, err)
		}
		release()
		return nil, err
	}
	context.AfterFunc(stream.Context(), release)
	return pooledStream{stream, c, conn}, nil
}

// pooledStream retires a connection whose certificate is refused, so that the caller's next stream gets a new one.
type pooledStream struct {
	grpc.ClientStream
	caller *caller
	conn   *connection
}

func (s pooledStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if s.conn.mayHaveOldCertificate(err) {
		s.caller.retireRefused(s.conn, err)
	}
	return err
}

// isThere reports whether a node that did not answer may do so later: it said so, or is paused.
func isThere(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || len(status.Convert(err).Details()) > 0
}

// unanswered reports whether another node may do better.
func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// keepUp has the client learn of nodes that come and go, and of their IP addresses, from its first use to its end.
func (c *caller) keepUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.learning || c.closing {
		return
	}
	c.learning = true
	c.tasks.Go(func() {
		for c.prefetch(); backoff.Sleep(c.ctx, backoff.Jitter(learnEvery)); c.prefetch() {
			if !c.o.OnlyEndpoints {
				c.learn()
			}
		}
	})
}

// prefetch resolves the names of all nodes, because a failover has no time for a slow name server.
func (c *caller) prefetch() {
	if c.o.Dial == nil { // other dialers may not use DNS
		resolve.Prefetch(c.nodes.all()...)
	}
}

// learn finds out which nodes there are: those of the options may all be replaced one day.
func (c *caller) learn() {
	ctx, cancel := context.WithTimeout(c.ctx, callWithin) // nodes that are slow are left alone until the next time
	defer cancel()
	c.mu.Lock()
	link := c.link()
	c.mu.Unlock()
	var conn grpc.ClientConnInterface = c
	if link.attached {
		conn = link.conn
	} else if link.wanted {
		return // the member is looking for a node, and another connection would only add to the load
	}
	answer, err := controlpb.NewLeadershipMeshServiceClient(conn).ListNodes(ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		return // those that are known have to do
	}
	nodes := slices.Clone(c.o.Endpoints)
	for _, n := range answer.GetNodes() {
		address := n.GetGrpcAddress()
		c.nodes.noteAnnounced(address)
		if checkEndpoint(address) == nil && !slices.Contains(nodes, address) {
			nodes = append(nodes, address)
		}
	}
	c.nodes.set(nodes)
	_, _ = c.conns.keep(nodes), c.bulkConns.keep(nodes) // an error could only concern a removed node
}
