package transport

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"golang.org/x/time/rate"
)

// Flow control of a QUIC connection, bytes each way in.
const (
	streamWindow     = 64 << 10
	connectionWindow = 256 << 10
	// controlStreams are what HTTP/3 opens beside requests: three, and one that
	// means nothing.
	controlStreams = 4
)

// quicServer is the HTTP/3 half of a front.
type quicServer struct {
	limits    Limits
	admission *admission
	free      *rate.Limiter // handshakes without proof of address
	begun     chan struct{} // one for each connection that has not said what it wants yet
	server    *http3.Server
	handler   http.Handler

	calls sync.RWMutex    // each call under way holds it for reading, and drain takes it for good
	drain func()          // returns when no call is under way
	over  context.Context // ends when the server has nothing more to say
	end   context.CancelFunc
}

func newQUICServer(l Limits, config *tls.Config, a *admission, logger *slog.Logger, handler http.Handler) *quicServer {
	s := &quicServer{
		limits: l, admission: a, free: rate.NewLimiter(rate.Limit(l.FreeHandshakes), l.FreeHandshakes),
		begun: make(chan struct{}, l.Strangers), handler: handler,
	}
	s.drain = sync.OnceFunc(s.calls.Lock)
	s.over, s.end = context.WithCancel(context.Background())
	s.server = &http3.Server{
		Handler: s, TLSConfig: http3.ConfigureTLSConfig(s.declining(config)), MaxHeaderBytes: headerReach * l.HeaderBytes, Logger: logger,
		ConnContext: func(ctx context.Context, conn *quic.Conn) context.Context {
			v := a.enter(conn.RemoteAddr(), func() {
				go func() { _ = conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeExcessiveLoad), "no place") }() // it blocks
			})
			context.AfterFunc(ctx, v.leave)
			ctx.Value(begunKey{}).(func(*visitor))(v)
			return context.WithValue(context.WithValue(ctx, visitorKey{}, v), connectionKey{}, newConnection(conn, l))
		},
	}
	return s
}

func (s *quicServer) config() *quic.Config {
	return &quic.Config{
		HandshakeIdleTimeout:           s.limits.HandshakeTimeout / 2, // twice that is the bound of the whole
		MaxIdleTimeout:                 idleTimeout(s.limits.IdleTimeout),
		KeepAlivePeriod:                serverPing(s.limits.IdleTimeout),
		InitialStreamReceiveWindow:     streamWindow,
		MaxStreamReceiveWindow:         streamWindow,
		InitialConnectionReceiveWindow: connectionWindow,
		MaxConnectionReceiveWindow:     connectionWindow,
		MaxIncomingStreams:             int64(s.limits.Streams),
		MaxIncomingUniStreams:          controlStreams,
		InitialPacketSize:              packetBytes,
		DisablePathMTUDiscovery:        true,
		Allow0RTT:                      false, // what arrives early can be replayed
	}
}

// serve answers on conn until shutdown, and then returns nil. conn is closed.
func (s *quicServer) serve(conn net.PacketConn) error {
	// With this key a caller is told at once, as by TCP, that its connection is not known
	// here any more: one of the two stood still, or this process is a new one. So the key
	// follows from what outlives the process. No two listeners have the same, or one could
	// be made to end the connections of the other.
	private, err := x509.MarshalPKCS8PrivateKey(s.server.TLSConfig.Certificates[0].PrivateKey)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	resetKey := quic.StatelessResetKey(sha256.Sum256(fmt.Append(private, conn.LocalAddr())))
	t := &quic.Transport{
		Conn:                conn,
		ConnContext:         s.begin,
		VerifySourceAddress: func(net.Addr) bool { return s.crowded() || !s.free.Allow() },
		StatelessResetKey:   &resetKey,
	}
	defer func() {
		_ = t.Close()
		_ = conn.Close()
	}()
	l, err := t.ListenEarly(s.server.TLSConfig, s.config())
	if err != nil {
		return err
	}
	err = s.server.ServeListener(l)
	_ = l.Close() // or callers would go on to connect, and wait for an answer
	if !errors.Is(err, http.ErrServerClosed) {
		return errors.Join(err, s.server.Close())
	}
	<-s.over.Done() // the socket is needed until the last answer is out
	return nil
}

type begunKey struct{}

var errCrowded = errors.New("too many handshakes in progress")

// begin counts a connection until its ClientHello is there, or it is over. QUIC has no
// way to end it before, so here a newcomer is refused, and goes on over TCP.
//
// For the same reason it cannot wait in the handshake queue, and is refused if it gets no turn at once. Only senders
// that have proved their address take turns, or forged packets could use them up. FreeHandshakes limits the others.
func (s *quicServer) begin(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
	if s.admission.accepting.Err() != nil {
		return nil, net.ErrClosed
	}
	select {
	case s.begun <- struct{}{}:
	default:
		return nil, errCrowded
	}
	known := sync.OnceFunc(func() { <-s.begun })
	var h *handshake
	if client.AddrVerified {
		if h = s.admission.handshakes.join(SourceOf(client.RemoteAddr.String()), false); h.waits() {
			h.end()
			known()
			return nil, errCrowded
		}
	}
	context.AfterFunc(ctx, func() { known(); h.end() })
	return context.WithValue(ctx, begunKey{}, func(v *visitor) { known(); v.setHandshake(h) }), nil
}

// crowded reports whether callers must show that they receive at the address they send
// from: forged senders can take half of the places at most.
func (s *quicServer) crowded() bool {
	return len(s.begun)+s.admission.stats().Strangers >= (s.limits.Strangers+1)/2
}

// linger is how long the last answers may be on their way, after the calls are over.
// A caller that knows GOAWAY closes when it has them; others are not waited for.
const linger = 250 * time.Millisecond

// shutdown lets the calls under way finish until ctx ends, and refuses others.
func (s *quicServer) shutdown(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		s.drain()
		time.AfterFunc(linger, cancel)
	}()
	_ = s.server.Shutdown(ctx) // cuts what is left when ctx ends
	s.end()
}

// ServeHTTP counts a call and serves it. Its QUIC stream is open until this returns, also when
// the caller has reset it: so no connection has more handlers than it may have streams.
func (s *quicServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.calls.TryRLock() {
		reject(w)
		return
	}
	defer s.calls.RUnlock()
	c := r.Context().Value(connectionKey{}).(*connection)
	c.calls.Add(1)
	defer c.leave()
	if strings.HasSuffix(r.URL.Path, "/Subscribe") || strings.HasSuffix(r.URL.Path, "/FollowRoutes") {
		c.readers.Add(1)
		defer c.readers.Add(-1)
	}
	s.handler.ServeHTTP(w, r)
}

// reject tells a caller that nobody has looked at its request, which it may repeat
// elsewhere.
func reject(w http.ResponseWriter) {
	stream := w.(http3.HTTPStreamer).HTTPStream()
	stream.CancelRead(quic.StreamErrorCode(http3.ErrCodeRequestRejected))
	stream.CancelWrite(quic.StreamErrorCode(http3.ErrCodeRequestRejected))
}

type connectionKey struct{}

// connection is what is known of one QUIC connection with HTTP/3 on it.
type connection struct {
	calls   atomic.Int32 // under way
	readers atomic.Int32 // those of them that follow events or routes
	unused  time.Duration
	idle    *time.Timer
}

// newConnection starts to watch a connection: one without a call is closed after
// UnusedTimeout. http3's own IdleTimeout can be held off by a request whose header
// never ends.
func newConnection(conn *quic.Conn, l Limits) *connection {
	c := &connection{unused: l.UnusedTimeout}
	c.idle = time.AfterFunc(c.unused, func() {
		if c.calls.Load() == 0 {
			_ = conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "no call for "+c.unused.String())
		}
	})
	go func() {
		select {
		case <-conn.HandshakeComplete(): // until then, HandshakeTimeout applies
			closeWhenSilent(conn, l.IdleTimeout, c.dead)
		case <-conn.Context().Done():
		}
	}()
	context.AfterFunc(conn.Context(), func() { c.idle.Stop() })
	return c
}

// dead gives more time to a caller that only reads. No failover waits for its end, and if it is only slow, it would come back with
// a handshake.
func (c *connection) dead(ticks int) bool {
	if readers := c.readers.Load(); readers > 0 && readers == c.calls.Load() {
		return ticks >= slowTicks
	}
	return ticks >= deadTicks
}

func (c *connection) leave() {
	if c.calls.Add(-1) == 0 {
		c.idle.Reset(c.unused)
	}
}
