package cluster_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A subscriber uses HTTP/3, or HTTP/2 if the node's UDP port is silent. The first event and the node's log say which.
func TestAStreamDowngradesToHTTP2(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	n := c.Nodes[0]
	expect := func(headStart time.Duration, protocol string) {
		t.Helper()
		logged := n.LogSize()
		if got, err := subscribedOver(t.Context(), c, n, headStart); err != nil || got != protocol {
			t.Fatalf("the stream uses %q, want %s: %v", got, protocol, err)
		}
		n.AwaitLogged(logged, fmt.Sprintf(`"api":"grpc","protocol":%q`, protocol))
	}
	expect(time.Minute, "HTTP/3.0") // a busy machine can use up the default head start

	n.Terminate()
	n.AwaitExit(20 * time.Second)
	silent, err := net.ListenPacket("udp", n.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	n.Config = n.Rewrite("listeners: {", "listeners: {http3: false, ")
	n.Start()
	harness.Await(t, 10*time.Second, "the node to be ready", n.Ready)
	expect(transport.DefaultFallbackAfter, "HTTP/2.0")
}

// subscribedOver subscribes on a new channel, and returns the transport that the node has recorded.
func subscribedOver(ctx context.Context, c *harness.Cluster, n *harness.Node, headStart time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, harness.Within(5*time.Second))
	defer cancel()
	pair, err := c.Authority.IssueClient(transport.RoleRead)
	if err != nil {
		return "", err
	}
	config := c.ClientTLS(pair)
	channel, err := transport.NewChannel(transport.ChannelOptions{Address: n.GRPC, TLS: func() *tls.Config { return config }, FallbackAfter: headStart})
	if err != nil {
		return "", err
	}
	defer channel.Close()
	stream, err := controlpb.NewLeadershipControlServiceClient(channel).Subscribe(ctx, &controlpb.LeadershipSubscribeRequest{})
	if err != nil {
		return "", err
	}
	first, err := stream.Recv()
	return first.GetTransport(), err
}
