package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (c *Client) uplink() *uplink { return c.session.uplink.(*uplink) }

// attachedTo is the node that the client is attached to, nil when to none of these.
func attachedTo(c *Client, nodes ...*node) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range nodes {
		if c.uplink().link != nil && c.uplink().link.address == n.address {
			return n
		}
	}
	return nil
}

// renewed reports whether the node has answered and the lease is as long as a fresh one.
func renewed(c *Client) bool {
	held := c.Held()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.uplink().link != nil && c.uplink().link.answered && len(held) > 0 && held[0].Remaining > c.o.TTL*9/10
}

func other(n *node, nodes []*node) *node {
	return nodes[slices.IndexFunc(nodes, func(m *node) bool { return m != n })]
}

// unbroken fails when the leadership ended, or was renewed as another.
func unbroken(t *testing.T, r *registry, begun call) {
	t.Helper()
	if err := begun.ctx.Err(); err != nil {
		t.Errorf("the context ended: %v", context.Cause(begun.ctx))
	}
	if now, _ := r.leader(begun.token.Scope); now.Session != begun.token.Session || now.Fence != begun.token.Fence {
		t.Errorf("it led with %+v, the registry has %+v", begun.token, now)
	}
}

// However a node is lost, the session goes on from another.
func TestTheSessionGoesOnFromAnotherNode(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(n *node, others []*node){
		"it is gone":           func(n *node, _ []*node) { n.stop() },
		"it says farewell":     func(n *node, _ []*node) { n.farewell() },
		"it answers no more":   func(n *node, _ []*node) { n.change(func() { n.mute = true }) },
		"it ends the stream":   func(n *node, _ []*node) { n.endStreams(nil) },
		"it names one that is": func(n *node, o []*node) { n.farewell("not an address", o[0].address) },
	} {
		virtual.Run(t, name, func(t *testing.T) {
			r := newRegistry(t, "a")
			nodes := []*node{r.serve(), r.serve()}
			c := newClient(t, "alice", nodes, longLease)
			lead := stand(t, c, "a")
			begun := next(t, "a call", lead.begun)
			first := attachedTo(c, nodes...)
			second := other(first, nodes)
			first.change(func() { first.refusal = status.Error(codes.Unavailable, "lost") })
			lose(first, []*node{second})
			poll.Within(t, within, "renewed by the other", func() bool { return attachedTo(c, nodes...) == second && renewed(c) })
			unbroken(t, r, begun)
		})
	}
}

// Calls of nodes that do not answer take no time from a lease: the next one is called meanwhile.
func TestNodesThatDoNotAnswerAreNotWaitedFor(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		nodes := []*node{r.serve(), r.serve(), r.serve()}
		c := newClient(t, "alice", nodes, longLease)
		c.caller.nodes.known.Store(&[]string{nodes[0].address, nodes[1].address, nodes[2].address}) // not shuffled
		begun := next(t, "a call", stand(t, c, "a").begun)
		for _, n := range nodes[:2] {
			n.change(func() { n.mute = true })
		}
		poll.Within(t, within, "renewed by the third", func() bool { return attachedTo(c, nodes...) == nodes[2] && renewed(c) })
		unbroken(t, r, begun)
	})
}

// A connection costs a node that is slow, since it has much to do, more than many answers.
func TestASlowNodeIsGivenTime(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const ttl = time.Second
		c := newClient(t, "alice", []*node{newRegistry(t).serve()})
		c.o.TTL = ttl
		l := &link{silentAt: core.Never, out: make(chan *controlpb.AttachRequest, 100)}
		answered := func(after time.Duration) {
			l.send(nil, 0, core.Never-1)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.uplink().link = l
			c.uplink().heard(core.Time(after), l)
			c.uplink().link = nil
		}
		for _, tc := range []struct{ answer, patience time.Duration }{
			{0, ttl / 5},
			{100 * time.Millisecond, ttl/5 + 100*time.Millisecond},
			{700 * time.Millisecond, 2 * ttl / 5},
		} {
			if answered(tc.answer); c.uplink().patience() != tc.patience {
				t.Errorf("after an answer that took %v it waits for %v, want %v", tc.answer, c.uplink().patience(), tc.patience)
			}
		}
		for range 50 {
			answered(time.Millisecond)
		}
		if got := c.uplink().patience(); got > ttl/4 {
			t.Errorf("after many quick answers it still waits for %v", got)
		}
	})
}

// Thousands with long leases would all call further nodes when answers are a second late.
func TestARenewalOfALongLeaseIsWaitedFor(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "alice", []*node{newRegistry(t).serve()}, func(o *Options) { o.TTL = 30 * time.Second })
		c.mu.Lock()
		defer c.mu.Unlock()
		for number, want := range map[uint64]time.Duration{1: time.Second, 2: 6 * time.Second} {
			c.uplink().link = &link{silentAt: core.Never, answered: true}
			c.session.send(0, core.MemberMessage{Keepalive: &core.Keepalive{Session: 1, Number: number}})
			if got := time.Duration(c.uplink().link.silentAt); got != want {
				t.Errorf("keepalive %d is waited for %v, want %v", number, got, want)
			}
		}
		c.uplink().link = nil
	})
}

// A node that cannot answer is kept as long as no other welcomes the member: it may only lack a
// registrar.
func TestANodeThatIsSilentIsKeptUntilThereIsAnother(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		nodes := []*node{r.serve(), r.serve()}
		c := newClient(t, "alice", nodes, longLease)
		c.caller.nodes.known.Store(&[]string{nodes[0].address, nodes[1].address}) // not shuffled
		begun := next(t, "a call", stand(t, c, "a").begun)
		nodes[1].change(func() { nodes[1].mute = true })
		nodes[0].change(func() { nodes[0].lonely = true })
		poll.Within(t, within, "the other called", func() bool { return nodes[1].calls() > 0 })
		if attachedTo(c, nodes...) != nodes[0] {
			t.Error("it has left")
		}
		nodes[0].change(func() { nodes[0].lonely = false })
		poll.Within(t, within, "renewed", func() bool { return renewed(c) })
		unbroken(t, r, begun)
	})
}

// Of two nodes the one that says that it cannot serve is left, and the silent one kept.
func TestANodeThatCannotServeReplacesNone(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for code, serves := range map[core.Code]bool{core.CodeUnavailable: false, core.CodeOK: true} {
			c := newClient(t, "alice", nowhere(t))
			freshLeft := false
			silent := &link{silent: true, out: make(chan *controlpb.AttachRequest), leave: func(error) {}}
			fresh := &link{leave: func(error) { freshLeft = true }}
			c.uplink().link, c.uplink().former = fresh, []*link{silent}
			c.uplink().receive(fresh, core.ReplicaMessage{Reply: &core.Reply{RequestID: "r", Result: &core.Result{Code: string(code)}}})
			silentLeft := false
			select {
			case <-silent.out: // closed
				silentLeft = true
			default:
			}
			if silentLeft != serves || freshLeft == serves {
				t.Errorf("%q: left the silent one: %t, the new one: %t", code, silentLeft, freshLeft)
			}
		}
	})
}

func TestANodeOutsideOfTheOptionsIsTriedWhenItWasNamed(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		known, named := r.serve(), r.serve()
		c := newClient(t, "alice", []*node{known}, longLease)
		begun := next(t, "a call", stand(t, c, "a").begun)
		known.farewell(named.address)
		poll.Within(t, within, "attached to the node that was named", func() bool { return attachedTo(c, named) != nil })
		named.farewell()
		poll.Within(t, within, "attached to the known one again", func() bool { return attachedTo(c, known) != nil })
		unbroken(t, r, begun)
	})
}

// A node that says when to come back is not asked before.
func TestARetryHintIsHeeded(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		st, err := status.New(codes.Unavailable, "no quorum").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(700 * time.Millisecond)})
		if err != nil {
			t.Fatal(err)
		}
		n.change(func() { n.refusal = st.Err() })
		began := time.Now()
		c := newClient(t, "alice", []*node{n})
		lead := stand(t, c, "a")
		poll.Within(t, within, "a refusal", func() bool { return n.calls() > 0 })
		n.change(func() { n.refusal = nil })
		next(t, "a call", lead.begun)
		if took := time.Since(began); took < 700*time.Millisecond {
			t.Errorf("it was asked again after %v, want it to wait 700ms", took)
		}
	})
}

// A node that cannot serve is left for one that can.
func TestANodeThatCannotServeIsLeft(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		nodes := []*node{r.serve(), r.serve()}
		c := newClient(t, "alice", nodes)
		c.caller.nodes.known.Store(&[]string{nodes[0].address, nodes[1].address}) // not shuffled
		nodes[0].change(func() { nodes[0].code = core.CodeUnavailable })
		next(t, "a call", stand(t, c, "a").begun)
		if attachedTo(c, nodes...) != nodes[1] {
			t.Error("it leads from the node that cannot serve")
		}
	})
}

func TestAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Options, *Client){
		"one that the options name":      func(o *Options, _ *Client) { o.Cluster = clusterID },
		"than the first one that is met": func(o *Options, _ *Client) {},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			r := newRegistry(t, "a")
			stranger, friend := r.serve(), r.serve()
			stranger.change(func() { stranger.welcome.ClusterId = "another" })
			c := newClient(t, "alice", []*node{friend, stranger}, func(o *Options) { change(o, nil) })
			c.caller.nodes.known.Store(&[]string{friend.address, stranger.address})
			lead := stand(t, c, "a")
			begun := next(t, "a call", lead.begun)
			before := stranger.calls()
			attachedTo(c, friend).endStreams(nil)
			poll.Within(t, within, "the stranger called", func() bool { return stranger.calls() > before })
			poll.Within(t, within, "attached to the friend again", func() bool { return attachedTo(c, friend) != nil })
			unbroken(t, r, begun)
			lead.stop()
			if err := next(t, "the end", lead.result); err != nil {
				t.Error(err)
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// The larger drift counts: the cluster's or the own.
func TestTheLargerDriftCounts(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			own  core.Epsilon
			node uint32
			want core.Epsilon
		}{{0, 0, 10}, {0, 50, 50}, {100, 50, 100}} {
			r := newRegistry(t, "a")
			n := r.serve()
			n.change(func() { n.welcome.ClockDriftPermille = test.node })
			c := newClient(t, "alice", []*node{n}, func(o *Options) { o.ClockDrift = test.own })
			next(t, "a call", stand(t, c, "a").begun)
			c.mu.Lock()
			got := c.session.own.member.Drift()
			c.mu.Unlock()
			if got != test.want {
				t.Errorf("own %d, node's %d: it reckons with %d, want %d", test.own, test.node, got, test.want)
			}
			if held := c.Held(); len(held) != 1 || held[0].Remaining > test.want.Shrink(testTTL) {
				t.Errorf("own %d, node's %d: it holds %+v", test.own, test.node, held)
			}
		}
	})
}

func TestANodeWithSenselessDriftIsRefused(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		n.change(func() { n.welcome.ClockDriftPermille = 500 })
		c := newClient(t, "alice", []*node{n})
		stand(t, c, "a")
		poll.Within(t, within, "two tries", func() bool { return n.calls() > 1 })
		if c.sessionID() != 0 {
			t.Error("it opened a session there")
		}
	})
}

func TestSignedTokensAreFetchedAndRefreshed(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		n.change(func() { n.life = 2 * time.Second })
		c := newClient(t, "alice", []*node{n})
		begun := next(t, "a call", stand(t, c, "a").begun)
		n.change(func() {
			if n.signed > 0 {
				t.Error("a token was signed before anybody needed one")
			}
		})
		first, _ := fence.From(begun.ctx)
		if !strings.HasPrefix(first.Token, "a/") {
			t.Errorf("the first call carries the token %q", first.Token)
		}
		child, cancel := context.WithCancel(begun.ctx)
		defer cancel()
		start := time.Now()
		poll.Within(t, within, "a fresh token", func() bool { a, _ := fence.From(child); return a.Token != first.Token })
		if took := time.Since(start); took < 500*time.Millisecond {
			t.Errorf("it was refreshed after %v, want half its life", took)
		}
		if a, _ := fence.From(fence.With(child, fence.Authority{Scope: "b", Fence: 1})); a.Scope != "b" || a.Token != "" {
			t.Errorf("an authority put over it is %+v", a)
		}
	})
}

func TestWithoutSignedTokensItLeadsAllTheSame(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for name, unsigned := range map[string]bool{"the cluster signs none": false, "none are wanted": true} {
			r := newRegistry(t, "a")
			n := r.serve()
			n.change(func() {
				if unsigned {
					n.life = time.Hour
				}
			})
			c := newClient(t, "alice", []*node{n}, func(o *Options) { o.UnsignedTokens = unsigned })
			begun := next(t, "a call", stand(t, c, "a").begun)
			if a, _ := fence.From(begun.ctx); a.Token != "" || a.Fence != begun.token.Fence {
				t.Errorf("%s: the context carries %+v", name, a)
			}
		}
	})
}

// Close ends the session, so that others are elected at once.
func TestCloseEndsTheSession(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		c := newClient(t, "alice", []*node{n})
		lead := stand(t, c, "a")
		next(t, "a call", lead.begun)
		session := c.sessionID()
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if err := next(t, "Run", lead.result); !errors.Is(err, ErrClosed) {
			t.Errorf("Run: %v", err)
		}
		if v, known, _ := r.view(session, 0); known && v.Live {
			t.Error("the session lives")
		}
		if err := c.Close(); err != nil {
			t.Errorf("again: %v", err)
		}
	})
}

func TestCloseDoesNotWaitForARegistryThatIsGone(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		c := newClient(t, "alice", []*node{n})
		next(t, "a call", stand(t, c, "a").begun)
		n.stop()
		start := time.Now()
		if err := c.Close(); err == nil {
			t.Error("it says that the session was closed")
		}
		if took := time.Since(start); took > testTTL {
			t.Errorf("it took %v", took)
		}
	})
}

func TestOptionsAreChecked(t *testing.T) {
	atHome(t) // without endpoints the cluster of make run would do
	good := Options{Endpoints: []string{"127.0.0.1:7412"}, MemberID: "alice", Dial: dialPlainly}
	if c, err := New(good); err != nil {
		t.Errorf("good ones: %v", err)
	} else if err := c.Close(); err != nil {
		t.Error(err)
	}
	for name, change := range map[string]func(*Options){
		"no endpoint":        func(o *Options) { o.Endpoints = nil },
		"too many endpoints": func(o *Options) { o.Endpoints = slices.Repeat(o.Endpoints, MaxEndpoints+1) },
		"a bad endpoint":     func(o *Options) { o.Endpoints = []string{"127.0.0.1"} },
		"a bad member id":    func(o *Options) { o.MemberID = "a b" },
		"a short TTL":        func(o *Options) { o.TTL = core.MinTTL - 1 },
		"a long TTL":         func(o *Options) { o.TTL = core.MaxTTL + 1 },
		"a negative margin":  func(o *Options) { o.Margin = -1 },
		"a wide margin":      func(o *Options) { o.Margin = core.DefaultTTL / 2 },
		"a senseless drift":  func(o *Options) { o.ClockDrift = 500 },
		"no authority":       func(o *Options) { o.Dial = nil },
	} {
		o := good
		change(&o)
		if c, err := New(o); err == nil {
			t.Errorf("%s: accepted", name)
			_ = c.Close()
		}
	}
}

func TestAClientWithoutAMemberIDOnlyWatches(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "", nowhere(t))
		if err := c.Run(t.Context(), []Scope{{ID: "a"}}, nil); err == nil {
			t.Error("it runs")
		}
	})
}

// A welcome that is none, as from a server of another kind.
func TestANodeThatDoesNotWelcomeIsLeft(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "alice", nowhere(t))
		if err := c.uplink().welcomed(&link{}, (*controlpb.Welcome)(nil)); err == nil {
			t.Error("no welcome is taken for one")
		}
	})
}

// Close waits for every Run, in whatever order they end.
func TestCloseWaitsForManyRuns(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for range 5 {
			c := newClient(t, "alice", nowhere(t), func(o *Options) { o.TTL = core.MinTTL })
			const many = 50
			for i := range many {
				go func() {
					_ = c.Run(t.Context(), []Scope{{ID: fmt.Sprint("s", i)}}, func(context.Context, Token) error { return nil })
				}()
			}
			var runs []*run
			poll.Within(t, within, "all running", func() bool {
				c.mu.Lock()
				defer c.mu.Unlock()
				runs = slices.Clone(c.runner.runs)
				return len(runs) == many
			})
			_ = c.Close() // no node answers
			for _, r := range runs {
				select {
				case <-r.over:
				default:
					t.Errorf("Close returned, and the run for %v is not over", r.selectors)
				}
			}
		}
	})
}
