package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/internal/base/backoff"
)

// A node refuses a connection's calls once the certificate of its handshake has expired, even if the files were
// renewed long ago. The types in this file move a client to new connections before that.

// warnOfExpiryEvery is how often a certificate that should have been renewed is logged.
const warnOfExpiryEvery = 24 * time.Hour

// checkRenewalEvery is how often a client that only reads streams looks for a renewed certificate, once it needs one.
const checkRenewalEvery = 5 * time.Second

// A trial connection shows whether a node accepts a renewed certificate.
const (
	trialTimeout      = 5 * time.Second
	longestTrialPause = time.Minute
	warnOfTrialEvery  = time.Hour
)

var errRenewed = status.Error(codes.Unavailable, "the client's certificate was renewed or has expired; reconnect")

// renewal decides when a client's connections are replaced. Each message that a member sends makes it check.
type renewal struct {
	validity func() (from, until time.Time) // of the certificate in the files
	logger   *slog.Logger
	dial     Dialer // for trials

	mu      sync.Mutex
	current *generation
	warned  time.Time
	trials  trials
}

// trials paces the attempts to connect with one renewed certificate.
type trials struct {
	until  time.Time // when that certificate expires
	next   time.Time
	pause  time.Duration
	warned time.Time
}

// generation is the period in which connections are made with one certificate.
type generation struct {
	until     time.Time // when the certificate expires
	warnFrom  time.Time
	checkFrom time.Time // before warnFrom, so that nodes do not warn of a certificate that was renewed in time
	ctx       context.Context
	end       context.CancelFunc
}

func newRenewal(validity func() (from, until time.Time), logger *slog.Logger) *renewal {
	return &renewal{validity: validity, logger: cmp.Or(logger, slog.Default()), current: newGeneration(validity())}
}

func newGeneration(from, until time.Time) *generation {
	g := &generation{until: until, warnFrom: transport.RenewBy(from, until)}
	// Members whose certificates were issued together must not all reconnect at once.
	g.checkFrom = g.warnFrom.Add(-backoff.Jitter(max(until.Sub(g.warnFrom)/4, time.Second)))
	g.ctx, g.end = context.WithCancel(context.Background())
	return g
}

// generation returns the current generation. It begins a new one if the certificate has expired or was refused, and the files hold
// another. If the certificate is only near its expiry, it starts a trial of a better one at endpoint, unless that is empty.
func (r *renewal) generation(endpoint string, refused bool) *generation {
	r.mu.Lock()
	defer r.mu.Unlock()
	g, now := r.current, time.Now()
	if !refused && now.Before(g.checkFrom) {
		return g
	}
	from, until := r.validity()
	switch usable := !now.Before(from); {
	case usable && (refused && !until.Equal(g.until) || now.After(g.until) && until.After(g.until)):
		r.begin(from, until)
	case usable && until.After(g.until):
		if endpoint != "" && r.trials.start(now, until) {
			go r.try(endpoint, g, until)
		}
	case now.After(g.warnFrom) && now.Before(g.until) && now.Sub(r.warned) >= warnOfExpiryEvery:
		r.warned = now
		r.logger.Warn("the certificate of this client expires soon", "expires", g.until, "todo", "renew its files; no restart is needed")
	}
	return r.current
}

// begin ends the current generation. The caller must hold r.mu.
func (r *renewal) begin(from, until time.Time) {
	r.current.end()
	r.current, r.warned = newGeneration(from, until), time.Time{}
}

// start reports whether a trial of the certificate that expires at until is due, and if so schedules the next.
func (t *trials) start(now, until time.Time) bool {
	if !until.Equal(t.until) {
		*t = trials{until: until, pause: trialTimeout}
	}
	if now.Before(t.next) {
		return false
	}
	t.next, t.pause = now.Add(t.pause), min(2*t.pause, longestTrialPause)
	return true
}

// try ends g if a node accepts the certificate that expires at tried. Otherwise the working connections stay in use.
func (r *renewal) try(endpoint string, g *generation, tried time.Time) {
	err := r.callOnce(g.ctx, endpoint)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch from, until := r.validity(); {
	case r.current != g || !until.Equal(tried): // the result is outdated
	case err == nil:
		r.begin(from, until)
	case time.Since(r.trials.warned) >= warnOfTrialEvery:
		r.trials.warned = time.Now()
		r.logger.Warn("cannot connect with the renewed certificate; keeping the open connections and retrying", "node", endpoint,
			"error", err, "todo", "make the nodes accept it before the old one expires", "expires", g.until)
	}
}

// callOnce makes a call on a new connection, because in TLS 1.3 a client's handshake ends before the node has checked its certificate.
func (r *renewal) callOnce(ctx context.Context, endpoint string) error {
	conn, err := r.dial(endpoint)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	return tryRead(ctx, conn)
}

// follow keeps checking for a renewal until ctx ends. A router or watcher may send nothing for weeks.
func (r *renewal) follow(ctx context.Context, endpoint string, g *generation) {
	for backoff.Sleep(ctx, max(time.Until(g.checkFrom), checkRenewalEvery)) {
		r.generation(endpoint, false)
	}
}

// dialer wraps dial so that its connections belong to a generation.
func (r *renewal) dialer(dial Dialer) Dialer {
	r.dial = dial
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
	renewal    *renewal
	generation *generation
	endpoint   string
	until      time.Time // when the certificate expires that the files held at the time of the dial
}

// outdated reports whether new calls should use a new connection.
func outdated(conn Conn) bool {
	c, dated := conn.(*datedConn)
	return dated && c.renewal.generation(c.endpoint, false) != c.generation
}

// explain makes a refusal temporary if it concerns a certificate that has been replaced.
func (c *datedConn) explain(err error) error {
	if status.Code(err) != codes.Unauthenticated {
		return err
	}
	// A refusal of the renewed certificate must not end the connections that have the old one.
	if _, until := c.renewal.validity(); c.renewal.generation("", !until.Equal(c.until)) != c.generation {
		return errRenewed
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
		forget := context.AfterFunc(c.generation.ctx, func() { s.end(errRenewed) })
		context.AfterFunc(s.ctx, func() { forget() })
		go c.renewal.follow(s.ctx, c.endpoint, c.generation)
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
	if err == nil && s.twoWay && outdated(s.conn) {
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
	if s.end(nil); errors.Is(context.Cause(s.ctx), errRenewed) {
		return errRenewed
	}
	return s.conn.explain(err)
}
