package transport

import (
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

var busySource, quietSource = SourceOf("10.0.0.1"), SourceOf("10.0.0.2")

// occupy takes turns in the queue, which do not expire until the test ends them.
func occupy(t *testing.T, q *handshakeQueue, n int, urgent bool) []*handshake {
	t.Helper()
	all := make([]*handshake, n)
	for i := range all {
		if all[i] = q.join(busySource, urgent); all[i].waits() {
			t.Fatalf("handshake %d of %d waits", i+1, n)
		}
		q.mu.Lock()
		all[i].turn.Stop()
		q.mu.Unlock()
		t.Cleanup(all[i].end)
	}
	return all
}

func (q *handshakeQueue) counts() (active, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.active, len(q.waiting)
}

func TestTheOrderOfTheHandshakeQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q handshakeQueue
		ordinary := occupy(t, &q, maxHandshakes, false)
		urgent := occupy(t, &q, maxUrgentHandshakes-maxHandshakes, true)
		join := func(source netip.Prefix, urgent bool) *handshake {
			h := q.join(source, urgent)
			t.Cleanup(h.end)
			return h
		}
		leaseHolder, quiet, older, newer := join(busySource, true), join(quietSource, false), join(busySource, false), join(busySource, false)
		join(busySource, false).end() // it leaves while it waits
		wantNext := func(name string, h *handshake, ending ...*handshake) {
			t.Helper()
			for _, e := range ending {
				if !h.waits() {
					t.Fatalf("%s starts too early", name)
				}
				e.end()
			}
			if h.waits() {
				t.Fatalf("%s does not start", name)
			}
		}
		wantNext("the lease holder", leaseHolder, urgent[0])
		wantNext("the quiet source", quiet, append(urgent[1:], leaseHolder, ordinary[0])...)
		wantNext("the newer handshake", newer, ordinary[1])
		wantNext("the older handshake", older, ordinary[2])
	})
}

func TestStalledHandshakesLoseTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q handshakeQueue
		for range maxHandshakes {
			q.join(busySource, false)
		}
		start := time.Now()
		h := q.join(quietSource, false)
		if <-h.ready; time.Since(start) != turnLength {
			t.Errorf("waited for %v, want %v", time.Since(start), turnLength)
		}
		h.end()
		synctest.Wait()
		if active, waiting := q.counts(); active+waiting+len(q.sources) != 0 {
			t.Errorf("%d active, %d waiting and %d sources remain", active, waiting, len(q.sources))
		}
	})
}

func awaitQueue(t *testing.T, q *handshakeQueue, what string, wantActive, wantWaiting int) {
	t.Helper()
	poll.Within(t, patience, what, func() bool {
		active, waiting := q.counts()
		return active == wantActive && waiting == wantWaiting
	})
}

func TestHandshakesWaitForATurn(t *testing.T) {
	t.Parallel()
	s := serveGRPC(t, &testService{unary: tellsProtocol}, Limits{HandshakeTimeout: time.Minute})
	q := &s.grpc.admission.handshakes
	turns := occupy(t, q, maxHandshakes, false)
	call := func(holdsLease bool) (*Channel, <-chan error) {
		c := s.channel(func(o *ChannelOptions) {
			o.Prefer, o.DeadAfter, o.HoldsLease = OnlyHTTP2, patience, func() bool { return holdsLease }
		})
		done, ctx := make(chan error, 1), patient(t)
		go func() {
			_, err := testpb.NewTestServiceClient(c).UnaryCall(ctx, &testpb.SimpleRequest{})
			done <- err
		}()
		return c, done
	}
	_, waiting := call(false)
	impatient, _ := call(false)
	awaitQueue(t, q, "both clients wait", maxHandshakes, 2)
	_ = impatient.Close()
	awaitQueue(t, q, "the closed connection leaves the queue", maxHandshakes, 1)

	if _, done := call(true); receive(t, done) != nil {
		t.Error("the lease holder was not served")
	}
	awaitQueue(t, q, "the other client still waits", maxHandshakes, 1)
	turns[0].end()
	if err := receive(t, waiting); err != nil {
		t.Error(err)
	}
	if active, _ := q.counts(); active != maxHandshakes-1 {
		t.Errorf("%d handshakes are active after the call, want %d", active, maxHandshakes-1)
	}
}

func TestTimeInTheQueueDoesNotCountAsHandshakeTime(t *testing.T) {
	s := newSite(t)
	o, config := s.options(Limits{}), s.tls()()
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(Limits{}.withDefaults())
		turns := occupy(t, &a.handshakes, maxHandshakes, false)
		near, far := net.Pipe()
		defer func() { _ = near.Close() }()
		conn := &admitted{Conn: far, visitor: a.enter(far.RemoteAddr(), func() { _ = far.Close() })}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(a.limits.HandshakeTimeout)) // as net/http does
		time.AfterFunc(maxQueueTime/2, turns[0].end)
		config.InsecureSkipVerify, config.VerifyConnection, config.GetClientCertificate = true, nil, nil // virtual time predates the certificates
		go func() { _ = tls.Client(near, config).HandshakeContext(t.Context()) }()
		start := time.Now()
		if err := tls.Server(conn, queued(o.TLS)).HandshakeContext(t.Context()); err != nil || time.Since(start) != maxQueueTime/2 {
			t.Errorf("the handshake ended after %v with %v", time.Since(start), err)
		}
		if _, err := conn.Read(make([]byte, 1)); err == nil || time.Since(start) != maxQueueTime/2+a.limits.HandshakeTimeout {
			t.Errorf("without a call, the connection ended after %v with %v", time.Since(start), err)
		}
	})
}

func TestQUICIsRefusedWhileHandshakesWait(t *testing.T) {
	t.Parallel()
	s := serveGRPC(t, &testService{}, Limits{Strangers: 2, HandshakeTimeout: time.Minute})
	s.rawTCP() // half of the limit on unauthenticated connections is used, so senders must prove their address
	poll.Within(t, patience, "the connection is counted", func() bool { return s.stats().Strangers == 1 })
	turns := occupy(t, &s.grpc.admission.handshakes, maxHandshakes, false)
	if _, err := s.rawQUIC(nil); err == nil {
		t.Error("a QUIC handshake passed the full queue")
	}
	// The refused ClientHello spans two packets. The second may arrive late and take a turn, so free two.
	turns[0].end()
	turns[1].end()
	if _, err := s.rawQUIC(nil); err != nil {
		t.Error(err)
	}
}

func TestStopAcceptingKeepsCallsInProgress(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		s := serveGRPC(t, &testService{duplex: echo, unary: tellsProtocol}, Limits{})
		stream, err := testpb.NewTestServiceClient(s.channel(only(p))).FullDuplexCall(patient(t))
		if err != nil {
			t.Fatal(err)
		}
		say(t, stream)
		s.grpc.StopAccepting()
		poll.Within(t, patience, "new connections are refused", func() bool {
			_, err := testpb.NewTestServiceClient(s.channel(only(p))).UnaryCall(patient(t), &testpb.SimpleRequest{})
			return status.Code(err) == codes.Unavailable
		})
		say(t, stream)
	})
}
