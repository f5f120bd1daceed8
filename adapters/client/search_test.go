package client

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// overloaded is a cluster that accepts connections and never answers.
type overloaded struct {
	mu           sync.Mutex
	dialed, open int
}

func (o *overloaded) dial(string) (Conn, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dialed++
	o.open++
	return o, nil
}

func (o *overloaded) counts() (dialed, open int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dialed, o.open
}

func (o *overloaded) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open--
	return nil
}

func (*overloaded) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func (o *overloaded) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, o.Invoke(ctx, method, nil, nil)
}

func TestAClientHasOneConnectionToAnOverloadedCluster(t *testing.T) {
	for name, use := range map[string]func(context.Context, *Client){
		"member": func(ctx context.Context, c *Client) { _ = c.Run(ctx, []Scope{{ID: "a"}}, nil) },
		"call":   func(ctx context.Context, c *Client) { _ = c.Declare(ctx, Scope{ID: "a"}) },
		"events": func(ctx context.Context, c *Client) {
			c.Events(ctx, Watch{})(func(Event, error) bool { return true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				cluster := &overloaded{}
				c, err := New(Options{
					Endpoints: []string{"a:1", "b:1", "c:1"}, OnlyEndpoints: name != "member", MemberID: "alice",
					Dial: cluster.dial, Clock: virtual.Clock[core.Time]{}, Logger: slog.New(slog.DiscardHandler),
				})
				if err != nil {
					t.Fatal(err)
				}
				go use(t.Context(), c)
				for tick, end := time.Tick(100*time.Millisecond), time.Now().Add(2*time.Minute); (<-tick).Before(end); {
					synctest.Wait()
					if _, open := cluster.counts(); open > 1 {
						t.Errorf("%d connections are open", open)
						break
					}
				}
				_ = c.Close()
				synctest.Wait()
				if dialed, open := cluster.counts(); dialed < 6 || dialed > 24 || open != 0 {
					t.Errorf("dialed %d times in two minutes and left %d open, want 6 to 24 and none", dialed, open)
				}
			})
		})
	}
}

func TestConcurrentCallsGoToOneNode(t *testing.T) {
	var known nodes
	known.configure(&Options{Endpoints: []string{"a:1", "b:1", "c:1"}})
	e := known.inTurn(time.Second, time.Second)
	for _, want := range known.all() {
		for range 3 {
			if got, pause := e.pick(time.Now(), ""); got != want || pause != 0 {
				t.Fatalf("picked %s after %v, want %s at once", got, pause, want)
			}
		}
		e.passOver(want)
	}
}

// behindABalancer returns the endpoints of a client that has been served through a load balancer, and has since
// learned the nodes' own addresses.
func behindABalancer() *endpoints {
	known := &nodes{}
	known.configure(&Options{Endpoints: []string{"balancer:1"}})
	known.known.Store(&[]string{"a:1", "b:1", "balancer:1"})
	known.noteAnswer("balancer:1")
	e := known.inTurn(time.Millisecond, time.Millisecond)
	e.prefer("balancer:1")
	return e
}

func shuttingDown(t *testing.T, recommended string) error {
	t.Helper()
	s, err := status.New(codes.Unavailable, "this node is shutting down").WithDetails(
		&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Hour)}, &errdetails.ErrorInfo{Metadata: map[string]string{"node": "other", "grpc": recommended}})
	if err != nil {
		t.Fatal(err)
	}
	return s.Err()
}

func TestABalancerComesBeforeAddressesThatNeverAnswered(t *testing.T) {
	const lb = "balancer:1"
	for hurry, want := range map[bool][]string{
		true:  {lb, "b:1", lb, "b:1", lb},
		false: {lb, lb, lb, "b:1", lb},
	} {
		virtual.Test(t, func(t *testing.T) {
			e := behindABalancer()
			e.hurry.Store(hurry)
			start := time.Now()
			e.refused(lb, shuttingDown(t, "b:1"))
			var got []string
			for range want {
				address, _ := e.next(t.Context(), "")
				if got = append(got, address); address == lb {
					e.refused(lb, shuttingDown(t, "b:1"))
				} else {
					e.passOver(address)
				}
			}
			if took := time.Since(start); !slices.Equal(got, want) || took > 5*time.Millisecond {
				t.Errorf("hurry %t: called %v within %v, want %v without the node's retry delay", hurry, got, took, want)
			}
		})
	}
}

func TestARetryDelayAppliesToANodesOwnAddress(t *testing.T) {
	var known nodes
	known.configure(&Options{Endpoints: []string{"a:1", "b:1"}})
	e := known.inTurn(time.Millisecond, time.Millisecond)
	e.hint("a:1", "b:1")
	e.refused("a:1", shuttingDown(t, "b:1"))
	e.refused("b:1", shuttingDown(t, "a:1"))
	if _, pause := e.pick(time.Now(), ""); pause < maxRetryAfter/2 {
		t.Errorf("the next call comes after %v, want about %v", pause, maxRetryAfter)
	}
}
