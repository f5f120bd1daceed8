package service_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestAnExplanationSaysHowALeadershipEnded(t *testing.T) {
	const a = 1 // the leader's session, and its fencing token
	transfer := func(within *int64) *logpb.Command {
		return &logpb.Command{Why: "stuck", Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "job", WithinNs: within}}}
	}
	closed := func(c *logpb.CloseSession) *logpb.Command {
		c.Session = a
		return &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: c}}
	}
	resign := func() *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: a, GivenUp: []*logpb.Leadership{{Scope: "job", Fence: a}}}}}
	}
	cancel := &logpb.Command{Kind: &logpb.Command_CancelTransfer{CancelTransfer: &logpb.CancelTransfer{Scope: "job"}}}
	retire := &logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"job"}}}}
	drain := &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "a", Cordoned: true, Drain: true, WithinNs: new(int64)}}}
	type commands = []*logpb.Command
	for _, c := range []struct {
		commands           commands
		ending, next, text string
	}{
		{commands{transfer(nil)}, "lasts", "", "That leadership still lasts."},
		{commands{resign()}, "resigned", "b", "That leadership ended at 1990-01-01T13:00:00Z because it resigned. " +
			"The next leader, b/session-2, was elected at 1990-01-01T13:00:00Z, with fencing token 2."},
		{commands{transfer(nil), cancel, closed(&logpb.CloseSession{})}, "resigned", "b", "because it closed its session."},
		{commands{transfer(nil), resign()}, "handed-over", "b", "because an operator asked it to hand over"},
		{commands{transfer(nil), closed(&logpb.CloseSession{})}, "handed-over", "b", "because it closed its session during a handover (transfer)"},
		{commands{transfer(new(int64)), resign()}, "evicted", "b", `because it was evicted (reason given: "stuck").`},
		{commands{transfer(new(int64)), closed(&logpb.CloseSession{Lapsed: true})}, "evicted", "b",
			`because it was evicted, and then its lease was not renewed in time (reason given: "stuck").`},
		{commands{drain, resign()}, "evicted", "b", "because it was drained, and it was evicted."},
		{commands{closed(&logpb.CloseSession{Lapsed: true})}, "expired", "b", "because its lease was not renewed in time."},
		{commands{closed(&logpb.CloseSession{Exited: true})}, "exited", "b", "because a witness saw its process exit."},
		{commands{retire, resign()}, "retired", "", "because the scope was retired. The scope has had no leader since then."},
	} {
		virtual.Run(t, c.ending, func(t *testing.T) {
			st := newSite(t)
			st.node.Wall = noon.UnixNano()
			st.node.Declare("job")
			st.node.Join("a")
			st.node.Join("b")
			st.node.Wall = noon.Add(time.Hour).UnixNano()
			for _, command := range c.commands {
				st.node.Apply(command)
			}
			got, text := st.explain("job", time.Minute)
			if got.Ending != c.ending || got.NextLeader.GetLeaderId() != c.next || !strings.Contains(text, c.text) || got.Incomplete ||
				(got.End.GetFenceToken() == a) == (c.ending == "lasts") || !got.At.AsTime().Equal(noon.Add(time.Minute)) {
				t.Errorf("want %q, got %v", c.text, got)
			}
			if c.next == "" {
				return
			}
			_, cause, _ := strings.Cut(c.text, " because ")
			if now := st.explainsNow("job", strings.Split(cause, ".")[0]); now.PreviousEnding != c.ending || now.Ending != "lasts" {
				t.Errorf("the present is %v", now)
			}
		})
	}
}

func TestAGapIsNotMistakenForAnEndOrASuccessor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		stored := &apitest.Trail{}
		st := newSite(t, func(o *service.Options) { o.Audit, o.Window = stored, time.Minute })
		threeLeaders(st)
		var all []*core.Record
		st.node.View(func(g *registry.Registry, _ replica.Status) { all = slices.Clone(g.History().Records()) })
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 3, Selector: &logpb.Selector{}}}})
		st.node.Overrun()

		stored.Records = slices.Delete(slices.Clone(all), 2, 4) // a's end and b's election
		if got, text := st.explain("job", 90*time.Second); got.Ending != "unknown" || !got.Incomplete || !strings.Contains(text, "does not say how") {
			t.Errorf("got %v", got)
		}
		stored.Records = slices.Delete(slices.Clone(all), 3, 5) // all of b's leadership
		if got, text := st.explain("job", 90*time.Second); got.Ending != "resigned" || got.NextLeader != nil || !strings.Contains(text, "does not say who led next") {
			t.Errorf("got %v", got)
		}
	})
}
