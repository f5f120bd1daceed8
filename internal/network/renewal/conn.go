package renewal

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// Conn is a connection to a node.
type Conn interface {
	grpc.ClientConnInterface
	io.Closer
}

// TryRead makes the cheapest call that every role may make.
func TryRead(ctx context.Context, conn Conn) error {
	_, err := controlpb.NewLeadershipMeshServiceClient(conn).ListNodes(ctx, &controlpb.ListNodesRequest{})
	return err
}

// Dialer wraps dial. After a renewal, the earlier connections are [Outdated], and their streams end with [ErrRenewed].
func (r *Tracker) Dialer(dial func(endpoint string) (Conn, error)) func(endpoint string) (Conn, error) {
	r.call = func(ctx context.Context, endpoint string) error {
		conn, err := dial(endpoint)
		if err != nil {
			return err
		}
		defer conn.Close()
		return TryRead(ctx, conn)
	}
	return func(endpoint string) (Conn, error) {
		g := r.generation("", false)
		_, until := r.validity()
		conn, err := dial(endpoint)
		if err != nil {
			return nil, err
		}
		return &datedConn{Conn: conn, renewal: r, generation: g, endpoint: endpoint, until: until}, nil
	}
}

// datedConn is a connection whose streams end with its generation.
type datedConn struct {
	Conn
	renewal    *Tracker
	generation *generation
	endpoint   string
	until      time.Time // when the certificate expires that the files held at the time of the dial
}

// Outdated reports whether new calls should use a new connection. A wrapper of a connection must pass its method Outdated on.
func Outdated(conn Conn) bool {
	c, dated := conn.(interface{ Outdated() bool })
	return dated && c.Outdated()
}

func (c *datedConn) Outdated() bool { return c.renewal.generation(c.endpoint, false) != c.generation }

// explain makes a refusal temporary if it concerns a certificate that has been replaced.
func (c *datedConn) explain(err error) error {
	if status.Code(err) != codes.Unauthenticated {
		return err
	}
	// A refusal of the renewed certificate must not end the connections that have the old one.
	if _, until := c.renewal.validity(); c.renewal.generation("", !until.Equal(c.until)) != c.generation {
		return ErrRenewed
	}
	return err
}

func (c *datedConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	return c.explain(c.Conn.Invoke(ctx, method, args, reply, options...))
}

func (c *datedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (_ grpc.ClientStream, err error) {
	s := &datedStream{conn: c, twoWay: desc.ClientStreams}
	s.ctx, s.end = context.WithCancelCause(ctx)
	if !s.twoWay { // its reader resumes at its cursor
		c.renewal.endWith(s.ctx, c.endpoint, c.generation, func() { s.end(ErrRenewed) })
	}
	if s.ClientStream, err = c.Conn.NewStream(s.ctx, desc, method, options...); err != nil {
		return nil, s.fail(err)
	}
	return s, nil
}

// datedStream is a stream of a [datedConn].
type datedStream struct {
	grpc.ClientStream
	conn   *datedConn
	ctx    context.Context
	end    context.CancelCauseFunc
	twoWay bool
	closed bool // only the sender uses it
}

// SendMsg ends a member's stream in order, because a node takes a broken one as a sign that the member has failed.
func (s *datedStream) SendMsg(m any) error {
	if s.closed {
		return io.EOF
	}
	err := s.ClientStream.SendMsg(m)
	if err == nil && s.twoWay && s.conn.Outdated() {
		s.closed = true
		return s.CloseSend()
	}
	return err
}

func (s *datedStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return s.fail(err)
	}
	return nil
}

// fail releases the stream, and returns the error for its caller.
func (s *datedStream) fail(err error) error {
	if s.end(nil); errors.Is(context.Cause(s.ctx), ErrRenewed) {
		return ErrRenewed
	}
	return s.conn.explain(err)
}
