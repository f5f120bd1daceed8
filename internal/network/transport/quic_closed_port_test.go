package transport

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"
)

// No limit on silence can end these calls in time. The server's socket is closed without a word, as by kill -9.
func TestACallOverHTTP3NoticesAKilledServer(t *testing.T) {
	for name, duringCall := range map[string]bool{"before the call": false, "during the call": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			ports := s.listen()
			defer func() { _ = ports.TCP.Close() }()
			s.grpc = NewGRPCFront(s.options(Limits{IdleTimeout: 8 * time.Hour}))
			testpb.RegisterTestServiceServer(s.grpc.Server(), &testService{unary: func(ctx context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
				if r.GetFillUsername() {
					time.AfterFunc(2*maxAckDelay, func() { _ = ports.UDP.Close() }) // the request has been acknowledged by then
					<-ctx.Done()
				}
				return tellsProtocol(ctx, r)
			}})
			go func() { _ = s.grpc.quic.serve(ports.UDP); s.served <- nil }()
			t.Cleanup(s.stop)
			c := s.channel(func(o *ChannelOptions) { o.Prefer, o.DeadAfter = OnlyHTTP3, 9*time.Hour })
			protocolOf(t, c)
			if !duringCall {
				_ = ports.UDP.Close()
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if _, err := testpb.NewTestServiceClient(c).UnaryCall(ctx, &testpb.SimpleRequest{FillUsername: true}); status.Code(err) != codes.Unavailable {
				t.Errorf("got %v, want Unavailable", err)
			}
		})
	}
}

func TestASilentPortIsNotClosed(t *testing.T) {
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	if portIsClosed(silent.LocalAddr(), maxAckDelay) {
		t.Error("a server that does not answer counts as dead")
	}
}
