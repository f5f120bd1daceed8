package service_test

import (
	"context"
	"crypto/tls"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// behindFront serves n as leaderd does, over HTTP/2 and HTTP/3.
func (n *node) behindFront() (address string) {
	t := n.world.t
	t.Helper()
	dual, err := transport.ListenDual("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	front := transport.NewGRPCFront(transport.FrontOptions{TLS: n.world.ServerTLS(n.service.Options().NodeID, "h2"), Limits: apitest.Patient}, n.service.ServerOptions()...)
	n.service.Register(front.Server())
	served := make(chan error, 1)
	go func() { served <- front.Serve(dual) }()
	t.Cleanup(func() {
		n.service.EndStreams()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		front.Shutdown(ctx)
		if err := <-served; err != nil {
			t.Errorf("the front ended with %v", err)
		}
	})
	return dual.Addr()
}

// visit attaches the member until it has a new acknowledgement and leads the scope job. If the node ends the stream, as it
// does after the machine has paused, the member attaches again.
func (d *driven) visit(c *caller, what string) {
	d.t.Helper()
	before := d.acked()
	ctx, leave := context.WithCancel(d.t.Context())
	var attached sync.WaitGroup
	defer attached.Wait()
	defer leave()
	attached.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			_ = d.attach(ctx, c) // the wait below fails if no attempt succeeds
		}
	})
	poll.Until(d.t, what, func() bool { _, held := d.holds("job"); return held && d.acked() > before })
}

// A member stands by each protocol, and moves from one to the other with its session.
func TestMemberMovesBetweenProtocols(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.declare("job")
	member := w.Pair(w.Authority.IssueMember("worker-1"))
	d := newDriven(t, "worker-1", "life-1", time.Minute, "job")
	fronts := []string{w.nodes[0].behindFront(), w.nodes[1].behindFront()}
	for i, tc := range []struct {
		prefer   transport.Preference
		protocol string
	}{{transport.OnlyHTTP3, "HTTP/3.0"}, {transport.OnlyHTTP2, "HTTP/2.0"}, {transport.OnlyHTTP3, "HTTP/3.0"}} {
		n := w.nodes[i%2]
		channel, err := transport.NewChannel(transport.ChannelOptions{Address: fronts[i%2], Prefer: tc.prefer, DeadAfter: time.Minute,
			TLS: func() *tls.Config {
				return &tls.Config{RootCAs: w.Roots(), Certificates: []tls.Certificate{member}, MinVersion: tls.VersionTLS13, ServerName: "localhost"}
			}})
		if err != nil {
			t.Fatal(err)
		}
		session := d.session()
		c := &caller{LeadershipMemberServiceClient: controlpb.NewLeadershipMemberServiceClient(channel), node: n}
		for range 2 { // each visit sends a keepalive at once
			d.visit(c, "it is acknowledged, and leads, by way of "+tc.protocol)
		}
		d.mu.Lock()
		if d.welcome.GetTransport() != tc.protocol || d.welcome.GetNodeId() != n.service.Options().NodeID {
			t.Errorf("welcome %v, want %s", d.welcome, tc.protocol)
		}
		d.mu.Unlock()
		if session != 0 && d.session() != session {
			t.Errorf("session %d became %d", session, d.session())
		}
		_ = channel.Close()
	}
}
