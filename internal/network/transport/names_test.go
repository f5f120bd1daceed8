package transport

import (
	"context"
	"testing"

	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func answering() *testService {
	return &testService{unary: func(context.Context, *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
		return &testpb.SimpleResponse{}, nil
	}}
}

// The SDK closes a channel whose call is late, so each attempt has a new one.
func TestChannelsConnectWhileTheNameServerIsSilent(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		s, name := serveGRPC(t, answering(), Limits{}), resolvetest.New(t)
		open := func() *Channel {
			return s.channel(func(o *ChannelOptions) { o.Prefer, o.Address = p, name.In(s.address) })
		}
		call := func(ctx context.Context, c *Channel) error {
			_, err := testpb.NewTestServiceClient(c).UnaryCall(ctx, &testpb.SimpleRequest{})
			return err
		}
		name.Hold()
		first, failed := open(), make(chan error, 1)
		go func() { failed <- call(t.Context(), first) }()
		poll.Until(t, "a query", name.Asked)
		if _ = first.Close(); receive(t, failed) == nil {
			t.Fatal("a call succeeded without an address")
		}
		name.Answer()
		if err := call(patient(t), open()); err != nil {
			t.Fatalf("after the first answer: %v", err)
		}
		name.Hold()
		if err := call(patient(t), open()); err != nil {
			t.Fatalf("while the name server is silent: %v", err)
		}
	})
}
