package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// refuseScope makes a node refuse every request that campaigns for a scope.
func (n *node) refuseScope(scope string, result *core.Result) {
	n.change(func() {
		n.refuses = func(c *logpb.Command) *core.Result {
			stands := append([]*logpb.Stand{c.GetStand()}, c.GetOpenSession().GetStands()...)
			if slices.ContainsFunc(stands, func(s *logpb.Stand) bool { return s.GetSelector().GetId() == scope }) {
				return result
			}
			return nil
		}
	})
}

func wantRefusal(t *testing.T, r *running, code string) {
	t.Helper()
	var refusal *core.Error
	if err := next(t, "the refusal", r.result); !errors.As(err, &refusal) || string(refusal.Code) != code {
		t.Errorf("Run returned %v, want the code %q", err, code)
	}
}

func TestARefusedOpeningEndsOnlyTheRunThatCausedIt(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]*core.Result{
		"no grant":           {Code: "denied"},
		"a limit":            {Code: string(core.CodeLimit), Field: "scopes"},
		"the member's quota": {Code: string(core.CodeLimit), Field: "memberId"},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			r := newRegistry(t, "a", "b")
			n := r.serve()
			n.refuseScope("b", refusal)
			c := newClient(t, "alice", []*node{n}, longLease)
			c.session.started = true // so that the first opening has the stands of both runs
			allowed, refused := stand(t, c, "a"), stand(t, c, "b")
			poll.Within(t, within, "both runs", func() bool { return len(c.waits.unled()) == 2 })
			c.mu.Lock()
			c.session.started = false
			c.session.start()
			c.mu.Unlock()
			wantRefusal(t, refused, refusal.Code)
			unbroken(t, r, next(t, "a call of the other run", allowed.begun))
		})
	}
}

// A node ends the stream when a reload takes a grant away.
func TestARevokedGrantEndsOnlyItsRun(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a", "b")
		n := r.serve()
		c := newClient(t, "alice", []*node{n}, longLease)
		kept, revoked := stand(t, c, "a"), stand(t, c, "b")
		begun := next(t, "a call for a", kept.begun)
		next(t, "a call for b", revoked.begun)
		n.refuseScope("b", &core.Result{Code: "denied"})
		n.endStreams(status.Error(codes.PermissionDenied, "a grant was removed"))
		wantRefusal(t, revoked, "denied")
		poll.Within(t, within, "b released", func() bool { _, led := r.leader("b"); return !led })
		unbroken(t, r, begun)
	})
}

// A halted node has decided nothing about the request.
func TestAStandThatMeetsAHaltedNodeIsRepeated(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		n := newRegistry(t, "a", "b").serve()
		c := newClient(t, "alice", []*node{n}, longLease)
		next(t, "a call for a", stand(t, c, "a").begun)
		n.refuseScope("b", &core.Result{Code: string(core.CodeHalted)})
		second := stand(t, c, "b")
		poll.Within(t, within, "another attachment", func() bool { return n.calls() > 1 })
		n.change(func() { n.refuses = nil })
		next(t, "a call for b", second.begun)
	})
}

func TestSelectorsThatExceedTheirLimitEndOnlyTheirRun(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		c := newClient(t, "alice", []*node{r.serve()}, longLease)
		var large []Scope
		for i := range 20 {
			large = append(large, Scope{Kind: fmt.Sprint("kind-", i), Labels: largestLabels()})
		}
		var refusal *core.Error
		err := c.Run(t.Context(), large, func(context.Context, Token) error { return nil })
		if !errors.As(err, &refusal) || refusal.Code != core.CodeLimit {
			t.Errorf("Run returned %v, want a limit", err)
		}
		next(t, "a call of another run", stand(t, c, "a").begun)
	})
}

// The test runs itself as the process that panics. Its lease would last an hour.
func TestAPanicReleasesTheScopeAndEndsTheProcess(t *testing.T) {
	t.Parallel()
	const variable = "LEADERSHIP_TEST_PANIC_AT"
	if address := os.Getenv(variable); address != "" {
		c := newClient(t, "alice", nil, func(o *Options) {
			o.Endpoints, o.Dial, o.Clock, o.TTL = []string{address}, dialPlainly, nil, core.MaxTTL
		})
		t.Fatal(c.Run(t.Context(), []Scope{{ID: "a"}}, func(context.Context, Token) error { panic("a bug in the function") }))
	}
	r := newRegistry(t, "a")
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	n := r.serveOnLoopback()
	n.change(func() {
		n.refuses = func(c *logpb.Command) *core.Result {
			if len(c.GetResign().GetGivenUp()) > 0 {
				<-time.After(2 * minRest) // a slow cluster: the confirmation takes longer than the back-off
			}
			if ready := c.GetResign().GetReady(); len(ready) > 0 {
				t.Errorf("the panicking process asks to be elected for %v again", ready)
			}
			return nil
		}
	})
	child.Env = append(os.Environ(), variable+"="+n.address)
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: a bug in the function") {
		t.Errorf("the process ended with %v and printed:\n%s", err, out)
	}
	if token, led := r.leader("a"); led {
		t.Errorf("%s still leads after its process has ended", token.LeaderID)
	}
}
