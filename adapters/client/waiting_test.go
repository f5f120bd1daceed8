package client

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (n *node) ExplainWait(ctx context.Context, r *controlpb.ExplainWaitRequest) (*controlpb.ExplainWaitResponse, error) {
	n.stall(ctx)
	n.mu.Lock()
	lonely := n.lonely
	n.mu.Unlock()
	if lonely {
		return nil, status.Error(codes.Unavailable, "no registrar: the others are gone")
	}
	n.registry.mu.Lock()
	defer n.registry.mu.Unlock()
	return explain.Wait(n.registry.g, r.GetScope(), core.SessionID(r.GetSession())), nil
}

// told collects what a client is told that it waits for.
func told(o *Options) <-chan Waiting {
	all := make(chan Waiting, 64)
	o.OnWaiting = func(w Waiting) { all <- w }
	return all
}

// Whoever waits is told who leads, once, and again when that changes.
func TestWaitingNamesTheLeader(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "job")
		n := r.serve()
		first := newClient(t, "a", []*node{n})
		leads := stand(t, first, "job")
		token := next(t, "a leader", leads.begun).token

		var waits <-chan Waiting
		second := newClient(t, "b", []*node{n}, func(o *Options) { waits = told(o) })
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() {
			result <- second.Run(ctx, []Scope{{ID: "job", Priority: -1}}, func(ctx context.Context, _ Token) error {
				<-ctx.Done()
				return nil
			})
		}()
		w := next(t, "who leads", waits)
		for w.Obstacle != Led { // nobody has answered yet
			w = next(t, "who leads", waits)
		}
		if w.Obstacle != Led || w.Leader != "a" || w.Scope != "job" || w.Since.UnixNano() != token.IssuedAtWall || !strings.Contains(w.String(), "a has led it since") {
			t.Errorf("told %+v, %q, of %+v", w, w, token)
		}
		if now := second.Waiting(); len(now) != 1 || now[0] != w {
			t.Errorf("it waits for %+v, and was told %+v", now, w)
		}

		third := newClient(t, "c", []*node{n})
		stand(t, third, "job")
		r.transferAs(t, "job", "c")
		poll.Within(t, 3*within, "the next leader", func() bool { // who leads is not asked all the time
			select {
			case w = <-waits:
				return true
			default:
				return false
			}
		})
		if w.Obstacle != Led || w.Leader != "c" {
			t.Errorf("then told %+v", w) // also that nothing was told twice
		}
		stop()
		if err := next(t, "the end", result); err != nil {
			t.Error(err)
		}
		poll.Within(t, within, "nothing is waited for", func() bool { return len(second.Waiting()) == 0 })
	})
}

// transferAs hands a scope over as soon as somebody can take it.
func (r *registry) transferAs(t testing.TB, scope, to string) {
	poll.Within(t, within, to+" to stand", func() bool {
		return r.apply(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: scope, ToMember: to}}}).GetCode() == ""
	})
}

// Every other obstacle has its name.
func TestWaitingNamesWhatIsInTheWay(t *testing.T) {
	job := Scope{ID: "job"}
	for name, tc := range map[string]struct {
		scope   Scope
		prepare func(r *registry, n *node)
		want    Obstacle
		says    string
	}{
		"no node":        {job, func(_ *registry, n *node) { n.stop() }, Unreachable, "no node serves"},
		"no registrar":   {job, func(_ *registry, n *node) { n.change(func() { n.lonely = true }) }, NoRegistrar, "the others are gone"},
		"a limit":        {job, func(_ *registry, n *node) { n.change(func() { n.code = core.CodeLimit; n.field = "memberId" }) }, Limited, "as the test wants it"},
		"a cordon":       {job, func(r *registry, _ *node) { r.cordon("a") }, Cordoned, "a is cordoned"},
		"never declared": {job, func(r *registry, _ *node) { r.retire("job") }, Undeclared, "is not declared"},
		"a stalled node": {job, func(r *registry, n *node) { r.cordon("a"); n.stalled = true }, Unreachable, "did not report the leader"},
		"another process": {job, func(r *registry, n *node) {
			next(r.t, "a leader", stand(r.t, newClient(r.t, "a", []*node{n}), "job").begun)
		}, Led, "a, as process"},
		"no such scope": {Scope{Kind: "other"}, func(*registry, *node) {}, NoneFree, "none is declared"},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			r := newRegistry(t, "job")
			n := r.serve()
			tc.prepare(r, n)
			var waits <-chan Waiting
			c := newClient(t, "a", []*node{n}, func(o *Options) { waits = told(o) })
			go func() { _ = c.Run(t.Context(), []Scope{tc.scope}, nil) }() // it never leads
			if w := next(t, "what is in the way", waits); w.Obstacle != tc.want || !strings.Contains(w.Detail, tc.says) {
				t.Errorf("told %+v, want %s: %s", w, tc.want, tc.says)
			}
		})
	}
}

func (r *registry) cordon(member string) {
	r.apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member, Cordoned: true}}})
}

func (r *registry) retire(scope string) {
	r.apply(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{scope}}}})
}
