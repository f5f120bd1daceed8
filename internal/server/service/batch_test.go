package service_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func takeInBatch(id, scope string) *controlpb.BatchCall {
	return &controlpb.BatchCall{Take: &controlpb.TakeRunRequest{
		RequestId: id, CallId: id, Scope: scope, Key: id, ShareSession: true, Open: &controlpb.OpenSessionRequest{RequestId: "shared"},
	}}
}

func resultInBatch(id, scope string, taken *controlpb.TakeRunResponse) *controlpb.BatchCall {
	return &controlpb.BatchCall{Resign: &controlpb.ResignRequest{
		RequestId: id, Session: taken.GetSession().GetSession(),
		Finished: []*controlpb.RunOutcome{{Scope: scope, FenceToken: taken.GetFenceToken(), Succeeded: true}},
	}}
}

// wantBatch sends calls, and compares each result with its next, its error code, or "resigned".
func wantBatch(w *world, runs controlpb.LeadershipRunServiceClient, want []string, calls ...*controlpb.BatchCall) []*controlpb.BatchResult {
	w.t.Helper()
	answer, err := runs.BatchCalls(w.ctx(), &controlpb.BatchCallsRequest{Calls: calls})
	var got []string
	for _, r := range answer.GetResults() {
		got = append(got, r.GetTake().GetNext()+r.GetRefusal().GetCode()+map[bool]string{true: "resigned"}[r.GetResign() != nil])
	}
	if err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("got %v, %v; want %v", answer, err, want)
	}
	return answer.GetResults()
}

func TestEachCallOfABatchHasItsOwnResultAndRequestID(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		const one, two = "shard/other/1", "shard/other/2"
		w.declare(one, two)
		worker := w.nodes[0].member("all")
		runs := controlpb.NewLeadershipRunServiceClient(worker.conn)
		waits, both := takeInBatch("waits", one), takeInBatch("both", one)
		waits.Take.Wait, both.Resign = durationpb.New(time.Second), &controlpb.ResignRequest{}
		taken := wantBatch(w, runs, []string{"run", "invalid", "invalid", "invalid", "invalid", "run"},
			takeInBatch("a", one), takeInBatch("b", "no scope"), waits, both, &controlpb.BatchCall{}, takeInBatch("c", two))
		if again, err := runs.TakeRun(w.ctx(), takeInBatch("a", one).Take); err != nil || again.FenceToken != taken[0].Take.FenceToken {
			t.Errorf("a retry got %v, %v after %v", again, err, taken[0])
		}

		result := resultInBatch("first-result", one, taken[0].Take)
		wantBatch(w, runs, []string{"not-leader", "resigned"}, resultInBatch("wrong-fence", two, taken[0].Take), result)
		later := wantBatch(w, runs, []string{"run"}, takeInBatch("later", one))
		wantBatch(w, runs, []string{"resigned"}, resultInBatch("later-result", one, later[0].Take))
		if _, err := worker.Resign(w.ctx(), result.Resign); err != nil {
			t.Errorf("the retry of a result after a later success: %v", err)
		}
	})
}

func TestABatchGrantsNoRights(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		const scope = "shard/other/1"
		w.declare(scope)
		_, err := controlpb.NewLeadershipRunServiceClient(w.nodes[0].client(transport.RoleRead).conn).BatchCalls(w.ctx(), &controlpb.BatchCallsRequest{})
		refused(t, "a reader", err, codes.PermissionDenied, "denied")
		owner, outsider := controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("all").conn), controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("worker-2").conn)
		wantBatch(w, outsider, []string{"denied"}, takeInBatch("outsider", scope))
		taken := wantBatch(w, owner, []string{"run"}, takeInBatch("owner", scope))
		wantBatch(w, outsider, []string{"denied"}, resultInBatch("result", scope, taken[0].Take))
	})
}

func TestEachCallOfABatchCountsAgainstTheLimits(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, func(s settings) { s.limits.RequestsPerSecond, s.limits.Burst = 1, 3 })
		runs := controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("all").conn)
		var calls []*controlpb.BatchCall
		for i := range 101 {
			calls = append(calls, takeInBatch(fmt.Sprint(i), fmt.Sprint("shard/other/", i)))
		}
		_, err := runs.BatchCalls(w.ctx(), &controlpb.BatchCallsRequest{Calls: calls})
		refused(t, "101 calls", err, codes.InvalidArgument, "invalid")
		results := wantBatch(w, runs, []string{"run", "run", "overloaded"}, calls[:3]...)
		if results[2].Refusal.RetryAfter.AsDuration() <= 0 {
			t.Errorf("%v does not say when to retry", results[2])
		}
	})
}

func TestABatchGivesItsCorrelationIDToCallsWithoutOne(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		const one, two = "shard/other/1", "shard/other/2"
		w.declare(one, two)
		own := takeInBatch("b", two)
		own.Take.CorrelationId = "own"
		batch := &controlpb.BatchCallsRequest{CorrelationId: "shared", Calls: []*controlpb.BatchCall{takeInBatch("a", one), own}}
		if _, err := controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("all").conn).BatchCalls(w.ctx(), batch); err != nil {
			t.Fatal(err)
		}
		elected := map[string]string{}
		w.nodes[0].Host.View(func(g *registry.Registry, _ replica.Status) {
			for _, r := range g.History().Records() {
				if core.EventKind(r.Kind) == core.EventElected {
					elected[r.Scope] = r.CorrelationId
				}
			}
		})
		if elected[one] != "shared" || elected[two] != "own" {
			t.Errorf("the elections have the ids %v", elected)
		}
	})
}
