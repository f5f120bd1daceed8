package service_test

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// If the answer with the new session were lost, the attempt would be used without a run.
func TestACountedAttemptBeginsOnlyUnderASessionThatItsCallerKnows(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		runs := controlpb.NewLeadershipRunServiceClient(w.nodes[0].member("all").conn)
		// A candidacy ends the cluster's first formation, during which nothing is taken at once.
		first := &controlpb.TakeRunRequest{RequestId: "first", CallId: "first", Scope: "shard/other/9", Key: "k", Open: &controlpb.OpenSessionRequest{}}
		w.declare(first.Scope)
		if _, err := runs.TakeRun(w.ctx(), first); err != nil {
			t.Fatal(err)
		}
		for attempts, steps := range [][]string{{"run"}, {"take", "run"}} {
			r := &controlpb.TakeRunRequest{
				CallId: "call", Scope: fmt.Sprint("shard/other/", attempts), Key: "k", MaxAttempts: uint32(attempts),
				ShareSession: true, Open: &controlpb.OpenSessionRequest{},
			}
			w.declare(r.Scope)
			for _, next := range steps {
				r.RequestId = fmt.Sprint(next, attempts)
				got, err := runs.TakeRun(w.ctx(), r)
				if err != nil || got.Next != next || (got.FenceToken != 0) != (next == "run") {
					t.Fatalf("with a limit of %d attempts, got %v, %v; want %s", attempts, got, err, next)
				}
				r.Sessions = []uint64{got.Session.GetSession()}
			}
		}
	})
}
