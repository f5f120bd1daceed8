package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"testing"
	"time"

	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/omnirelay/leadership/internal/testkit/loopbacktest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// guests makes connections of addresses, and notes whose had to end.
type guests struct {
	t         *testing.T
	admission *admission
	ended     chan string
}

func newGuests(t *testing.T, l Limits) *guests {
	return &guests{t: t, admission: newAdmission(l.withDefaults()), ended: make(chan string, 100)}
}

func (g *guests) enter(name, ip string) *visitor {
	v := g.admission.enter(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}, func() { g.ended <- name })
	g.t.Cleanup(v.leave)
	return v
}

// At the limit on unauthenticated connections, the source that has the most loses its oldest one.
func TestWhoMakesRoom(t *testing.T) {
	g := newGuests(t, Limits{Strangers: 4, HandshakeTimeout: time.Minute})
	g.enter("honest", "10.0.0.1")
	for _, name := range []string{"first", "second", "third"} {
		g.enter(name, "10.0.0.2")
	}
	g.enter("other", "10.0.0.3")
	if got := receive(t, g.ended); got != "first" {
		t.Errorf("%s ends, want the oldest of the source that holds most", got)
	}
	g.enter("another", "10.0.0.4")
	if got := receive(t, g.ended); got != "second" {
		t.Errorf("%s ends, want the oldest of the source that holds most", got)
	}
	g.enter("last", "10.0.0.5")
	if got := receive(t, g.ended); got != "honest" {
		t.Errorf("%s ends, want the oldest of all where none holds more than others", got)
	}
	if got := g.admission.stats(); got != (FrontStats{Strangers: 4, Ended: 3}) {
		t.Errorf("have %+v", got)
	}
}

// Authenticated connections have a limit of their own.
func TestKnownCallersHavePlacesOfTheirOwn(t *testing.T) {
	g := newGuests(t, Limits{Connections: 3, ConnectionsPerSource: 2, Strangers: 2, HandshakeTimeout: time.Minute})
	var known []*visitor
	for _, ip := range []string{"10.0.0.1", "10.0.0.1", "10.0.0.1", "10.0.0.2"} {
		v := g.enter(ip, ip)
		v.prove()
		v.prove() // does no harm
		known = append(known, v)
	}
	if got := g.admission.stats(); got != (FrontStats{Known: 3, Strangers: 1}) {
		t.Errorf("have %+v, want the third of one source among the strangers", got)
	}
	for range 10 {
		g.enter("stranger", "10.0.0.9")
	}
	for range 9 {
		if got := receive(t, g.ended); got != "stranger" {
			t.Errorf("%s had to make room, who proved who it is", got)
		}
	}
	for _, v := range known {
		v.leave()
		v.leave() // does no harm
	}
	if got := g.admission.stats(); got != (FrontStats{Strangers: 1, Ended: 9}) {
		t.Errorf("have %+v", got)
	}
}

func TestWhatASourceIs(t *testing.T) {
	of := func(ip string) any { return SourceOf((&net.UDPAddr{IP: net.ParseIP(ip), Port: 1}).String()) }
	if of("2001:db8::1") != of("2001:db8::ffff:1") || of("2001:db8::1") == of("2001:db8:0:1::1") {
		t.Error("an IPv6 source is its /64")
	}
	if of("::ffff:10.0.0.1") != of("10.0.0.1") || of("10.0.0.1") == of("10.0.0.2") {
		t.Error("an IPv4 source is its address, however it is written")
	}
}

// knows is a service that proves its callers, as the gate of the API does.
func knows() *testService {
	return &testService{duplex: func(stream testpb.TestService_FullDuplexCallServer) error {
		if _, err := callerIdentity(stream.Context()); err != nil {
			return err
		}
		Prove(stream.Context())
		return echo(stream)
	}}
}

// say sends a message on a stream and waits for its echo.
func say(t *testing.T, stream testpb.TestService_FullDuplexCallClient) {
	t.Helper()
	if err := stream.Send(duplexRequest(1)); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
}

// openSilent opens connections from an address of their own that say nothing.
func openSilent(t *testing.T, address string, n int) []net.Conn {
	t.Helper()
	stranger := loopbacktest.Dialer(9)
	all := make([]net.Conn, n)
	for i := range all {
		conn, err := stranger.DialContext(patient(t), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		all[i] = conn
	}
	return all
}

// TestStrangersKeepNobodyOut: with all places taken by connections that say nothing, a
// caller with a certificate gets in, and stays whoever comes.
func TestStrangersKeepNobodyOut(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		const places = 8
		s := serveGRPC(t, knows(), Limits{Connections: places, Strangers: places, HandshakeTimeout: time.Minute})
		openSilent(t, s.address, 3*places)
		poll.Within(t, patience, "all places are taken", func() bool { return s.stats().Strangers == places })
		stream, err := testpb.NewTestServiceClient(s.channel(only(p))).FullDuplexCall(patient(t))
		if err != nil {
			t.Fatal(err)
		}
		say(t, stream)
		before := s.stats().Ended
		openSilent(t, s.address, 3*places)
		poll.Within(t, patience, "others had to make room", func() bool { return s.stats().Ended >= before+2*places })
		say(t, stream)
		if got := s.stats().Known; got != 1 {
			t.Errorf("%d callers are known, want 1", got)
		}
	})
}

// TestIdleTLSKeepsNobodyOut: the same on the web's side, with strangers that went through
// the handshake and then say nothing.
func TestIdleTLSKeepsNobodyOut(t *testing.T) {
	const places = 4
	s := serveWeb(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { Prove(r.Context()) }),
		Limits{Connections: places, Strangers: places, HandshakeTimeout: time.Minute})
	for range 2 * places {
		config := s.tls()()
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tls.Certificate{}, nil }
		if err := tls.Client(openSilent(t, s.address, 1)[0], config).HandshakeContext(patient(t)); err != nil {
			t.Fatal(err)
		}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls()(), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	request, err := http.NewRequestWithContext(patient(t), http.MethodGet, "https://"+s.address, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if got := s.stats(); got.Known != 1 {
		t.Errorf("have %+v, want one known caller", got)
	}
}

// TestAStopDoesNotWaitForTheSilent, who could take a minute here to say something.
func TestAStopDoesNotWaitForTheSilent(t *testing.T) {
	s := serveGRPC(t, knows(), Limits{HandshakeTimeout: time.Minute})
	conn := openSilent(t, s.address, 2)
	config := s.tls()()
	config.NextProtos = []string{"h2"}
	if err := tls.Client(conn[0], config).HandshakeContext(patient(t)); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, patience, "both are there", func() bool { return s.stats().Strangers == 2 })
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.grpc.Shutdown(context.Background())
	}()
	receive(t, stopped)
}
