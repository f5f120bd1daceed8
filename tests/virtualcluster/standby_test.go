package virtualcluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// startStandby starts a leader and a standby of one member.
func startStandby(c scenario, tap *callTap) (leader, standby *client.Client) {
	start := func(o client.Options) *client.Client {
		m := tap.member(c, o)
		go func() {
			_ = m.Run(c.t.Context(), []client.Scope{{ID: "job"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		}()
		return m
	}
	leader = start(client.Options{MemberID: "a", Process: "first", Labels: map[string]string{"host": "h", "pid": "7"}})
	c.AwaitLeader("job", leader)
	standby = start(client.Options{MemberID: "a", Process: "second", Labels: map[string]string{"zone": "z"}})
	c.Await("the standby", func() bool { w := standby.Waiting(); return len(w) == 1 && w[0].Obstacle == client.Led })
	return leader, standby
}

func TestAStandbyListsNothingAndSparesSlowNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, tap := newScenario(t, testcluster.Options{}), newCallTap()
		startStandby(c, tap)
		during := func(fault func(string) error) (asked, listed int) {
			tap.reset(fault)
			time.Sleep(70 * time.Second)
			tap.reset(fault)
			time.Sleep(time.Minute)
			calls, _ := tap.reset(nil)
			return calls["ExplainWait"], calls["ListScopes"] + calls["ListSessions"] + calls["ListProcesses"]
		}
		usual, listed := during(nil)
		if usual == 0 || listed > 0 {
			t.Errorf("healthy nodes got %d questions and %d lists", usual, listed)
		}
		if asked, listed := during(func(string) error { return status.Error(codes.DeadlineExceeded, "slow") }); asked+listed > usual+1 {
			t.Errorf("slow nodes got %d calls, and healthy ones %d", asked+listed, usual)
		}
	})
}

func TestEveryObstacleOfAWaitIsExplained(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, tap, ctx := newScenario(t, testcluster.Options{}), newCallTap(), t.Context()
		leader, standby := startStandby(c, tap)
		want := func(m *client.Client, scope string, o client.Obstacle, detail string) {
			t.Helper()
			if w := m.Explain(ctx, scope); w.Scope != scope || w.Obstacle != o || !strings.Contains(w.Detail, detail) {
				t.Errorf("got %s: %v, want %s: %s", w.Obstacle, w, o, detail)
			}
		}
		wantBusy := func(scope, detail string) {
			t.Helper()
			err := tap.member(c, client.Options{MemberID: "a"}).Run(ctx, []client.Scope{{ID: scope, NoWait: true}}, nil)
			if !errors.Is(err, client.ErrBusy) || !strings.Contains(err.Error(), detail) {
				t.Errorf("a try got %v, want %s", err, detail)
			}
		}
		want(standby, "job", client.Led, "a, as process 7 on h, has led it since")
		want(leader, "job", client.Vacant, "just taking over")
		wantBusy("job", "a has led job since")
		want(standby, "free", client.Undeclared, "not declared")
		must(c.Registry().DeclareScopes(ctx, &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: "free"}}}))
		want(standby, "free", client.Vacant, "no leader")
		placement := controlpb.NewLeadershipPlacementServiceClient(c.Operator)
		must(placement.DrainZone(ctx, &controlpb.DrainZoneRequest{Zone: "z"}))
		want(standby, "free", client.Cordoned, "its zone is drained")
		want(standby, "job", client.Led, "has led it")
		must(placement.CordonProcess(ctx, &controlpb.CordonProcessRequest{MemberId: "a", Process: "first"}))
		want(leader, "free", client.Cordoned, "this process is cordoned, so")
		must(c.Registry().Cordon(ctx, &controlpb.CordonRequest{MemberId: "a"}))
		want(standby, "free", client.Cordoned, "a is cordoned")
		must(controlpb.NewLeadershipScopeCordonServiceClient(c.Operator).CordonScopes(ctx, &controlpb.CordonScopesRequest{Scopes: []string{"free"}}))
		want(standby, "free", client.Cordoned, "cordoned the scope")
		wantBusy("free", "cordoned the scope")
	})
}
