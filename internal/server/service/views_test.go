package service_test

import (
	"slices"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func scopesOf(v *controlpb.SessionView) []string {
	return idsOf(v.GetGrants(), func(g *controlpb.Grant) string { return g.GetToken().GetScope() })
}

// A member that returns no position gets every scope in every view, sorted.
func TestViewsAreCompleteByDefault(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.nodes[0].member("all")
		session := c.open("all", "m")
		r := c.attach()
		var last *controlpb.SessionView
		var number uint64
		keepalive := func() {
			number++
			k := &controlpb.KeepAliveRequest{Session: session, Number: number, Cursor: last.GetRevision()}
			if err := r.stream.Send(&controlpb.AttachRequest{Kind: &controlpb.AttachRequest_KeepAlive{KeepAlive: k}}); err != nil {
				t.Fatal(err)
			}
		}
		// expect reads up to the first view whose scopes differ from those of the last one.
		expect := func(want ...string) {
			t.Helper()
			last = r.next(func(m *controlpb.AttachResponse) bool {
				return m.GetView() != nil && !slices.Equal(scopesOf(m.GetView()), scopesOf(last))
			}).GetView()
			if !slices.Equal(scopesOf(last), want) || last.After != 0 || last.More {
				t.Fatalf("got view %v, want a complete one of %v", last, want)
			}
			keepalive()
		}
		stand := func(scope string) {
			if err := r.stream.Send(standing(scope, session, scope, 1)); err != nil {
				t.Fatal(err)
			}
		}
		keepalive()
		expect("m")
		stand("z")
		expect("m", "z")
		stand("a")
		expect("a", "m", "z")

		if _, err := c.Withdraw(w.ctx(), &controlpb.WithdrawRequest{Session: session, Selector: &controlpb.Selector{Id: "m"}}); err != nil {
			t.Fatal(err)
		}
		givenUp := []*controlpb.Claim{{Scope: "m", FenceToken: uint64(last.Grants[1].Token.FenceToken)}}
		if _, err := c.Resign(w.ctx(), &controlpb.ResignRequest{Session: session, GivenUp: givenUp}); err != nil {
			t.Fatal(err)
		}
		keepalive()
		expect("a", "z")

		answer, err := c.KeepAlive(w.ctx(), &controlpb.KeepAliveRequest{Session: session, Number: 100, Cursor: last.Revision})
		if err != nil || !slices.Equal(scopesOf(answer.GetView()), []string{"a", "z"}) {
			t.Errorf("KeepAlive returned %v (%v), want a complete view", answer, err)
		}
	})
}
