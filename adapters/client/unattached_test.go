package client

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// queuedConn holds streams back, as a node's handshake queue does.
type queuedConn struct {
	Conn
	admit <-chan struct{}
}

func (c queuedConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	select {
	case <-c.admit:
	case <-ctx.Done():
	}
	return c.Conn.NewStream(ctx, d, method, o...)
}

// A member that waits for its first node has no timer, so each change must wake it.
func TestAQueuedMemberSleepsUntilSomethingChanges(t *testing.T) {
	for _, change := range []string{"welcome", "failure", "end of the run"} {
		virtual.Run(t, change, func(t *testing.T) {
			n, admit := newRegistry(t, "job").serve(), make(chan struct{})
			c := newClient(t, "a", []*node{n}, func(o *Options) {
				o.TTL = time.Minute
				o.Dial = func(address string) (Conn, error) {
					conn, err := n.registry.dial(address)
					return queuedConn{conn, admit}, err
				}
			})
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var led atomic.Bool
			go func() {
				_ = c.Run(ctx, []Scope{{ID: "job"}}, func(ctx context.Context, _ Token) error { led.Store(true); <-ctx.Done(); return nil })
			}()
			poll.Within(t, within, "an explanation", func() bool { return len(c.Waiting()) == 1 })
			c.mu.Lock()
			sleep := c.session.sleep(c.clock.Now(), turnEvery)
			c.mu.Unlock()
			if sleep < time.Minute {
				t.Errorf("the loop sleeps for only %v", sleep)
			}
			switch change {
			case "welcome":
				close(admit)
				poll.Within(t, within, "the leadership", led.Load)
			case "failure":
				n.stop()
				close(admit)
			default:
				stop()
			}
			poll.Within(t, within, "another explanation", func() bool { w := c.Waiting(); return len(w) == 0 || w[0].Detail != noAnswer })
		})
	}
}
