package service_test

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// awaited is the outcome of AwaitView.
type awaited struct {
	view *controlpb.SessionView
	err  error
}

func (c *caller) awaitView(r *controlpb.AwaitViewRequest) awaited {
	answer, err := controlpb.NewLeadershipViewServiceClient(c.conn).AwaitView(c.node.world.ctx(), r)
	return awaited{answer.GetView(), err}
}

// currentView returns the session's view without waiting.
func (c *caller) currentView(session uint64) *controlpb.SessionView {
	c.node.world.t.Helper()
	got := c.awaitView(&controlpb.AwaitViewRequest{Session: session})
	if got.err != nil || !got.view.GetLive() {
		c.node.world.t.Fatal(got)
	}
	return got.view
}

// oneLongWait allows each caller one waiting call, which does not end by itself.
func oneLongWait(s settings) { s.options.Window, s.limits.StreamsPerCaller = time.Hour, 1 }

// waitAfter returns when a call waits for the view that follows last. It needs oneLongWait: of two calls, the node refuses one.
func (c *caller) waitAfter(last *controlpb.SessionView, incremental bool) <-chan awaited {
	c.node.world.t.Helper()
	outcomes := make(chan awaited, 2)
	for range 2 {
		go func() {
			outcomes <- c.awaitView(&controlpb.AwaitViewRequest{Session: last.Session, Cursor: last.Revision, ViewPosition: last.Position,
				Wait: durationpb.New(time.Hour), IncrementalViews: incremental})
		}()
	}
	refused(c.node.world.t, "a second waiting call", (<-outcomes).err, codes.ResourceExhausted, "overloaded")
	return outcomes
}

func TestAWaitingCallReportsEachChangeOfTheView(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, oneLongWait)
		w.declare("a", "b", "c")
		leader, successor := w.nodes[0].member("all"), w.nodes[0].member("worker-1")
		first := leader.open("all", "a")
		request := openRequest("worker-1", "a")
		request.Stands[0].Selector.Kind = "custom"
		opened, err := successor.OpenSession(w.ctx(), request)
		if err != nil {
			t.Fatal(err)
		}
		elected, asked := successor.waitAfter(successor.currentView(opened.Session), false), leader.waitAfter(leader.currentView(first), false)

		if _, err := w.nodes[0].client(transport.RoleOperate).registry.Transfer(w.ctx(), &controlpb.TransferRequest{Scope: "a"}); err != nil {
			t.Fatal(err)
		}
		got := <-asked
		if len(got.view.GetGrants()) != 1 || got.view.Grants[0].HandOver == nil {
			t.Fatalf("the leader was not asked to hand over: %v", got)
		}
		ended := leader.waitAfter(got.view, false)
		if _, err := leader.CloseSession(w.ctx(), &controlpb.CloseSessionRequest{Session: first}); err != nil {
			t.Fatal(err)
		}
		refused(t, "the session ends", (<-ended).err, codes.FailedPrecondition, "session-ended")
		if got = <-elected; len(got.view.GetGrants()) != 1 {
			t.Fatalf("the successor was not told of its election: %v", got)
		}

		for _, step := range []struct {
			scope       string
			incremental bool
			grants      int
		}{{"b", false, 2}, {"c", true, 1}} {
			next := successor.waitAfter(got.view, step.incremental)
			stand := &controlpb.StandRequest{Session: opened.Session, Selector: &controlpb.Selector{Kind: "custom", Id: step.scope}}
			if _, err := successor.Stand(w.ctx(), stand); err != nil {
				t.Fatal(err)
			}
			if got = <-next; len(got.view.GetGrants()) != step.grants || (got.view.After != 0) != step.incremental {
				t.Fatalf("%+v: got %v", step, got)
			}
		}
	})
}

func TestAWaitingCallEndsWithItsTimeOrItsCaller(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, oneLongWait)
		worker := w.nodes[0].member("all")
		last := worker.currentView(worker.open("all", "a"))
		request := &controlpb.AwaitViewRequest{Session: last.Session, ViewPosition: last.Position, Wait: durationpb.New(time.Millisecond)}
		if got := worker.awaitView(request); got != (awaited{}) {
			t.Errorf("nothing has changed: got %v", got)
		}
		request.Cursor = last.Revision + 1000
		refused(t, "the node is behind", worker.awaitView(request).err, codes.Unavailable, "unavailable")

		leaving := w.nodes[0].member("all")
		left := leaving.waitAfter(last, false)
		_ = leaving.conn.Close()
		<-left
		poll.Until(t, "the call of a member that has left no longer counts", func() bool {
			return worker.awaitView(&controlpb.AwaitViewRequest{Session: last.Session}).err == nil
		})
	})
}

func TestAWaitingCallEndsWhenItsNodeCannotServe(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, oneLongWait)
		session := w.nodes[0].member("all").open("all", "a")
		for i, stop := range []func(*node){func(n *node) { n.service.DismissMembers() }, func(n *node) { w.cut(n.id) }} {
			worker := w.nodes[i].member("all")
			var last awaited
			poll.Until(t, "the node knows the session", func() bool {
				last = worker.awaitView(&controlpb.AwaitViewRequest{Session: session})
				return last.err == nil
			})
			waiting := worker.waitAfter(last.view, false)
			stop(w.nodes[i])
			refused(t, "the node stops", (<-waiting).err, codes.Unavailable, "unavailable")
		}
	})
}

// A member cannot wait for the view of another member's session.
func TestWhoMayWaitForAView(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node := w.nodes[0]
		worker := node.member("all")
		session := worker.open("all", "a")
		own := &controlpb.AwaitViewRequest{Session: session}
		refused(t, "another member", node.member("worker-1").awaitView(own).err, codes.PermissionDenied, "denied")
		refused(t, "an administrator", node.client(transport.RoleAdmin).awaitView(own).err, codes.PermissionDenied, "denied")
		refused(t, "an unknown session", worker.awaitView(&controlpb.AwaitViewRequest{Session: session + 1}).err, codes.NotFound, "not-found")
		for name, request := range map[string]*controlpb.AwaitViewRequest{
			"no session":    {},
			"negative wait": {Session: session, Wait: durationpb.New(-time.Second)},
			"huge cursor":   {Session: session, Cursor: 1 << 63},
			"huge position": {Session: session, ViewPosition: 1<<64 - 1},
		} {
			refused(t, name, worker.awaitView(request).err, codes.InvalidArgument, "invalid")
		}
	})
}
