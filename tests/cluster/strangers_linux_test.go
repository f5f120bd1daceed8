package cluster_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/loopbacktest"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// silent keeps connections open that say nothing: one that is closed is opened anew. They
// come from addresses of the loopback that only Linux has without being told.
func silent(t *testing.T, addresses []string, each int) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	t.Cleanup(func() { cancel(); all.Wait() })
	for _, address := range addresses {
		for i := range each {
			stranger := loopbacktest.Dialer(byte(8 + i%2))
			all.Go(func() {
				again := time.NewTicker(100 * time.Millisecond)
				defer again.Stop()
				for ctx.Err() == nil {
					if conn, err := stranger.DialContext(ctx, "tcp", address); err == nil {
						stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
						_, _ = io.Copy(io.Discard, conn) // until it is closed
						stop()
						_ = conn.Close()
					}
					select {
					case <-again.C:
					case <-ctx.Done():
					}
				}
			})
		}
	}
}

// TestARollingRestartBesideSilence: strangers who say nothing hold all that they can of
// every listener, while each node is stopped and started again.
func TestARollingRestartBesideSilence(t *testing.T) {
	t.Parallel()
	if loopbacktest.Dialer(8).LocalAddr == nil {
		t.Skip("needs a second loopback address: before a handshake, a node can tell its clients from the others only by their address")
	}
	c := harness.New(t, harness.Options{Gossip: true, Settings: "limits: {connections: 32, connectionsPerAddress: 32}\n"})
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Peer, n.GRPC, n.HTTP, n.Gossip)
	}
	silent(t, addresses, 48)
	for _, n := range c.Nodes {
		n.Terminate()
		if code := n.AwaitExit(15 * time.Second); code != 0 {
			t.Errorf("%s ended with code %d", n.ID, code)
		}
		n.Start()
		c.AwaitSettled(harness.StartWithin)
	}
}
