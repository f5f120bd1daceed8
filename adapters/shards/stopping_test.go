package shards_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// A caller that kept its connection would send a request on it just as the worker exits.
func TestAWorkerThatHasStoppedForwardsCallsAndEndsTheirConnections(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		start := func(ctx context.Context, name string) (*client.Client, <-chan error) {
			c := cluster.Member(client.Options{MemberID: name, Address: name + ":80"})
			set, err := shards.Open(ctx, c, "orders", 1)
			if err != nil {
				t.Fatal(err)
			}
			server := &http.Server{Handler: set.Handler(func(*http.Request) string { return "" }, cluster.Transport(name), http.HandlerFunc(echoRequest))}
			t.Cleanup(func() { _ = server.Close() })
			listener, stopped := cluster.Listen(name+":80"), make(chan error, 1)
			go func() { _ = server.Serve(listener) }()
			go func() { stopped <- set.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{}) }()
			return c, stopped
		}
		caller := &http.Client{Transport: cluster.Transport("caller")}
		defer caller.CloseIdleConnections()
		call := func(when string, wantClose bool) {
			answer, err := caller.Post("http://old/", "", nil)
			if err != nil {
				t.Fatal(err)
			}
			if answer.Body.Close(); answer.StatusCode != http.StatusOK || answer.Close != wantClose {
				t.Errorf("%s, the answer is %s, and ends the connection: %t", when, answer.Status, answer.Close)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		old, stopped := start(ctx, "old")
		cluster.AwaitLeader("shard/orders/0000", old)
		start(t.Context(), "new")
		call("before the drain", false)
		stop()
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}
		call("after the drain", true)
		time.Sleep(time.Minute)
		call("in a process that goes on as a gateway", false)
	})
}
