package transport

import (
	"context"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/internal/network/cork"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// ticksUntilClosed drives the ticks of the only connection with a limit, which must be too long for pings. It returns how many in
// a row were silent, and calls atProbe each time that the probe is due.
func ticksUntilClosed(t *testing.T, limit time.Duration, atProbe func()) int {
	var s *silence
	poll.Until(t, "the connection is watched", func() bool {
		silences.Lock()
		defer silences.Unlock()
		for _, only := range silences.byLimit[limit] {
			s = only
		}
		return s != nil
	})
	for countSilence(limit) && s.ticks <= slowTicks {
		if s.ticks == probeTick {
			atProbe()
		}
	}
	return s.ticks
}

func TestOnlyASlowNodeGetsMoreTime(t *testing.T) {
	for name, test := range map[string]struct {
		announced, listens bool
		want               int
	}{
		"paused":            {true, true, slowTicks},
		"dead":              {true, false, deadTicks},
		"behind a balancer": {false, true, deadTicks},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			ports := s.listen()
			s.grpc = NewGRPCFront(s.options(Limits{IdleTimeout: 5 * time.Hour}))
			testpb.RegisterTestServiceServer(s.grpc.Server(), &testService{unary: func(ctx context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
				if test.announced {
					_ = grpc.SetHeader(ctx, metadata.Pairs(AddressesHeader, "other:1", AddressesHeader, s.address))
				}
				return tellsProtocol(ctx, r)
			}})
			go func() { s.served <- s.grpc.quic.serve(ports.UDP) }()
			t.Cleanup(s.stop)
			defer ports.TCP.Close()
			if !test.listens {
				ports.TCP.Close()
			}
			protocolOf(t, s.channel(func(o *ChannelOptions) { o.Prefer, o.DeadAfter = OnlyHTTP3, 6*time.Hour }))
			ticks := ticksUntilClosed(t, 6*time.Hour, func() {
				if test.want == slowTicks {
					awaitProbe(t, ports.TCP)
				}
			})
			if ticks != test.want {
				t.Errorf("closed after %d ticks, want %d", ticks, test.want)
			}
		})
	}
}

func awaitProbe(t *testing.T, l net.Listener) {
	defer time.AfterFunc(patience, func() { l.Close() }).Stop()
	probe, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if sent, _ := io.ReadAll(probe); probe.Close() != nil || len(sent) > 0 {
		t.Errorf("the probe has sent %d bytes", len(sent))
	}
}

func TestAServerEndsTheCallsOfASilentCaller(t *testing.T) {
	for method, want := range map[string]int{"/mesh/Attach": deadTicks, "/mesh/Subscribe": slowTicks, "/mesh/FollowRoutes": slowTicks} {
		began := make(chan context.Context, 1)
		s := serveGRPC(t, &testService{}, Limits{IdleTimeout: 7 * time.Hour}, grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			began <- stream.Context()
			<-stream.Context().Done()
			return nil
		}))
		c := s.channel(func(o *ChannelOptions) { o.Prefer, o.DeadAfter = OnlyHTTP3, 5*time.Hour })
		if _, err := c.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method); err != nil {
			t.Fatal(err)
		}
		call := receive(t, began)
		if ticks := ticksUntilClosed(t, 7*time.Hour, func() {}); ticks != want {
			t.Errorf("%s: closed after %d ticks, want %d", method, ticks, want)
		}
		receive(t, call.Done())
	}
}

type flushCounter struct {
	*httptest.ResponseRecorder
	flushes int
}

func (f *flushCounter) Flush()                         { f.flushes++ }
func (*flushCounter) SetWriteDeadline(time.Time) error { return nil }

func TestABatchIsFlushedOnce(t *testing.T) {
	out := &flushCounter{ResponseRecorder: httptest.NewRecorder()}
	w := newPatientWriter(out, time.Minute, nil)
	send := func(announced, sent int) {
		cork.Batch(w.cork.Context(t.Context()), announced)
		for range sent {
			_, _ = w.Write([]byte("e"))
			w.Flush()
		}
	}
	if send(100, 100); out.flushes != 1 || out.Body.Len() != 100 {
		t.Errorf("%d flushes have sent %d messages", out.flushes, out.Body.Len())
	}
	send(100, 5)
	if w.finish(); out.Body.Len() != 105 {
		t.Errorf("%d of 105 messages were sent when the call ended within a batch", out.Body.Len())
	}
}
