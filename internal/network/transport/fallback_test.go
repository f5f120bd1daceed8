package transport

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// countingChannel returns a channel with a head start, and the number of handshakes that it has begun.
func (s *site) countingChannel(p Preference, headStart time.Duration) (*Channel, *atomic.Int32) {
	handshakes, config := new(atomic.Int32), s.tls()
	return s.channel(func(o *ChannelOptions) {
		o.Prefer, o.FallbackAfter, o.TLS = p, headStart, func() *tls.Config { handshakes.Add(1); return config() }
	}), handshakes
}

func wantProtocol(ctx context.Context, t *testing.T, c *Channel, want string, options ...grpc.CallOption) {
	t.Helper()
	if r, err := testpb.NewTestServiceClient(c).UnaryCall(ctx, &testpb.SimpleRequest{}, options...); r.GetOauthScope() != want {
		t.Fatalf("the call came over %q, want %s: %v", r.GetOauthScope(), want, err)
	}
}

// retriesAfterPause skips the pause after a failed attempt, and reports whether a call would then start another.
func retriesAfterPause(p *quicPath) bool {
	p.mu.Lock()
	p.retry = time.Time{}
	before := p.dialing
	p.mu.Unlock()
	p.look()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dialing != before
}

func TestABusyServerDeclinesOnlyClientsThatCanFallBack(t *testing.T) {
	s := serveGRPC(t, &testService{unary: tellsProtocol}, Limits{HandshakeTimeout: time.Hour})
	var waiting *visitor
	for range maxBacklog + 1 {
		waiting = s.grpc.admission.enter(&net.TCPAddr{}, func() {})
	}
	wantProtocol(patient(t), t, s.channel(only(OnlyHTTP3)), HTTP3)
	c, handshakes := s.countingChannel(PreferHTTP3, patience)
	wantProtocol(patient(t), t, c, HTTP2)
	if retriesAfterPause(c.quic) || handshakes.Load() != 2 {
		t.Errorf("a declined client tries again, after %d handshakes", handshakes.Load())
	}

	waiting.noteCall()
	poll.Until(t, "the declined connection has ended", func() bool { return len(s.grpc.quic.begun) == 0 })
	next, _ := s.countingChannel(HTTP3ThenHTTP2, patience)
	wantProtocol(patient(t), t, next, HTTP3)
}

func TestADeclinedClientWithoutTCPTriesAgain(t *testing.T) {
	s := serveGRPC(t, &testService{}, Limits{})
	s.grpc.StopAccepting()
	c, _ := s.countingChannel(PreferHTTP3, patience)
	poll.Within(t, patience, "HTTP/3 is tried again", func() bool {
		_, _ = testpb.NewTestServiceClient(c).EmptyCall(patient(t), &testpb.Empty{})
		return retriesAfterPause(c.quic)
	})
}

func TestABusyServerAcceptsAClientWhoseTCPFails(t *testing.T) {
	s := newSite(t)
	s.grpc = NewGRPCFront(s.options(Limits{HandshakeTimeout: time.Hour}))
	testpb.RegisterTestServiceServer(s.grpc.Server(), &testService{unary: tellsProtocol})
	for range maxBacklog + 1 {
		s.grpc.admission.enter(&net.TCPAddr{}, func() {})
	}
	ports := s.listen()
	ports.TCP.Close()
	elsewhere, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ports.TCP = elsewhere
	go func() { s.served <- s.grpc.Serve(ports) }()
	t.Cleanup(s.stop)
	c, _ := s.countingChannel(PreferHTTP3, patience)
	poll.Within(t, patience, "a call over HTTP/3 succeeds", func() bool {
		r, _ := testpb.NewTestServiceClient(c).UnaryCall(patient(t), &testpb.SimpleRequest{})
		return r.GetOauthScope() == HTTP3
	})
}

// A slow or distant server misses the head start, and is even slower over TCP.
func TestALateQUICHandshakeStillServesTheCall(t *testing.T) {
	s := newSite(t)
	ports := s.listen()
	defer ports.TCP.Close()
	defer s.life(ports.UDP)()
	c, _ := s.countingChannel(PreferHTTP3, time.Nanosecond)
	wantProtocol(patient(t), t, c, HTTP3)
}

func TestAnAttemptEndsWhenTCPHasWon(t *testing.T) {
	s, _ := halfSite(t)
	c, _ := s.countingChannel(PreferHTTP3, time.Nanosecond)
	wantProtocol(patient(t), t, c, HTTP2)
	if attempt := c.quic.firstAttempt(); attempt != nil && attempt.Err() == nil {
		t.Error("the attempt goes on")
	}
	poll.Until(t, "HTTP/3 is tried again", func() bool { return retriesAfterPause(c.quic) })
}

func TestADowngradeLastsUntilUDPDelivers(t *testing.T) {
	s := serveGRPC(t, &testService{unary: tellsProtocol, duplex: echo}, Limits{IdleTimeout: patience})
	wantProtocol(patient(t), t, s.channel(only(OnlyHTTP3)), HTTP3, Downgrade{})
	c, handshakes := s.countingChannel(HTTP3ThenHTTP2, patience)
	if wantProtocol(patient(t), t, c, HTTP2, Downgrade{}); handshakes.Load() != 1 {
		t.Errorf("a new channel has made %d handshakes", handshakes.Load())
	}

	c, _ = s.countingChannel(HTTP3ThenHTTP2, patience)
	stream, err := testpb.NewTestServiceClient(c).FullDuplexCall(patient(t))
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "other calls avoid the silent connection too", func() bool {
		wantProtocol(patient(t), t, c, HTTP2, Downgrade{})
		return c.choose(t.Context(), false) == nil
	})
	say(t, stream)
	wantProtocol(patient(t), t, c, HTTP3)
}
