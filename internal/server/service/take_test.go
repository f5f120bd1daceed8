package service_test

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOneRequestTakesARunOnACluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		const scope = "shard/other/1"
		w.declare(scope)
		worker := w.nodes[0].member("all")
		runs := controlpb.NewLeadershipRunServiceClient(worker.conn)
		request := func(id string, noWait bool) *controlpb.TakeRunRequest {
			return &controlpb.TakeRunRequest{RequestId: id, CallId: id, Scope: scope, Key: "k", NoWait: noWait, Open: &controlpb.OpenSessionRequest{}}
		}
		take := func(id string, noWait bool, next string) *controlpb.TakeRunResponse {
			t.Helper()
			got, err := runs.TakeRun(w.ctx(), request(id, noWait))
			if err != nil || got.Next != next {
				t.Fatalf("%s: got %v, %v; want %s", id, got, err, next)
			}
			return got
		}
		_, err := controlpb.NewLeadershipRunServiceClient(w.nodes[0].client(transport.RoleRead).conn).TakeRun(w.ctx(), request("reader", false))
		refused(t, "a reader", err, codes.PermissionDenied, "denied")
		_, err = controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("worker-2").conn).TakeRun(w.ctx(), request("outsider", false))
		refused(t, "a member without a grant", err, codes.PermissionDenied, "denied")
		_, err = runs.TakeRun(w.ctx(), request("", false))
		refused(t, "no id", err, codes.InvalidArgument, "invalid")

		first := take("first", true, "run")
		if again := take("first", true, "run"); again.FenceToken != first.FenceToken || again.Attempts != 1 {
			t.Errorf("a retry got %v after %v", again, first)
		}
		if got := take("impatient", true, "stop"); got.Session != nil || got.Obstacle.GetKind() != "led" {
			t.Errorf("a caller that does not wait got %v", got)
		}
		if got := take("second", false, "campaign"); got.Session == nil || got.Obstacle.GetMemberId() != "all" {
			t.Errorf("a waiter got %v", got)
		}
		success := &controlpb.RunOutcome{Scope: scope, FenceToken: first.FenceToken, Succeeded: true}
		if _, err := worker.Resign(w.ctx(), &controlpb.ResignRequest{Session: first.Session.Session, Finished: []*controlpb.RunOutcome{success}}); err != nil {
			t.Fatal(err)
		}
		if got := take("late", false, "stop"); got.Session != nil || got.Verdict != "completed" {
			t.Errorf("a late caller got %v", got)
		}
	})
}
