package client

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func wantLeaderStatus(t *testing.T, c *Client, scope string, want int) {
	t.Helper()
	w := httptest.NewRecorder()
	if c.LeaderHandler(scope).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil)); w.Code != want {
		t.Errorf("the handler for %q answers %d, want %d", scope, w.Code, want)
	}
}

func TestStatsAndTheHandlerFollowTheLease(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		c := newClient(t, "alice", []*node{n})
		wantLeaderStatus(t, c, "a", http.StatusServiceUnavailable)
		wantLeaderStatus(t, c, "a/*", http.StatusInternalServerError)
		lead := stand(t, c, "a")
		next(t, "a call", lead.begun)
		poll.Within(t, within, "renewals", func() bool { return c.Stats().Renewals > 10 })
		wantLeaderStatus(t, c, "a", http.StatusOK)
		wantLeaderStatus(t, c, "b", http.StatusServiceUnavailable)
		if s := c.Stats(); s.LeasesLost != 0 || s.SinceRenewal > testTTL/2 {
			t.Errorf("a healthy leader has %+v", s)
		}

		n.change(func() { n.lonely = true })
		next(t, "the end of the context", lead.ended)
		wantLeaderStatus(t, c, "a", http.StatusServiceUnavailable)
		poll.Within(t, within, "an old renewal", func() bool { return c.Stats().SinceRenewal > 2*testTTL })
		n.change(func() { n.lonely = false })
		next(t, "a second call", lead.begun)
		token, _ := r.leader("a")
		r.expire(token.Session)
		next(t, "a third call", lead.begun)
		if err := c.Close(); err != nil || c.Stats().LeasesLost != 2 {
			t.Errorf("after a lapse, an expiry and Close (%v): %+v", err, c.Stats())
		}
	})
}

func TestTheHandlerFailsAsSoonAsAHandoverBegins(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		nodes := []*node{r.serve()}
		alice, bob := newClient(t, "alice", nodes), newClient(t, "bob", nodes)
		begun := make(chan context.Context, 1)
		go func() {
			_ = alice.Run(t.Context(), []Scope{{ID: "a"}}, func(ctx context.Context, _ Token) error {
				begun <- ctx
				<-t.Context().Done()
				return nil
			})
		}()
		ctx := next(t, "a call", begun)
		stand(t, bob, "a")
		poll.Within(t, within, "a successor", func() bool { return bob.Stats().Renewals > 1 })
		r.transfer("a", "bob")
		next(t, "the request", ctx.Done())
		if _, holds := alice.Holds("a"); !holds {
			t.Fatal("the leadership ended before the function returned")
		}
		wantLeaderStatus(t, alice, "a", http.StatusServiceUnavailable)
	})
}
