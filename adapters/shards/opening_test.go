package shards_test

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOperatorsAreToldOfShardsThatAreNotOpen(t *testing.T) {
	withReplicas(t, func(w *replicaWorld) {
		w.start("web", replicaSpec{sets: podOrders})
		time.Sleep(5 * time.Second)
		c := w.start("canary", replicaSpec{sets: podOrders, broken: "gained-hangs"}).client
		time.Sleep(15 * time.Second)
		status, err := controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(w.t.Context(), &controlpb.ReadStatusRequest{})
		workers := status.GetTroubledWorkers()
		if len(workers) != 1 || workers[0].GetProcess() != "canary" || len(workers[0].GetUnopened()) != 2 {
			w.t.Errorf("got the workers %v and the error %v", workers, err)
			return
		}
		why, err := controlpb.NewLeadershipPlacementServiceClient(c).ExplainScope(w.t.Context(), &controlpb.ExplainScopeRequest{Scope: workers[0].GetUnopened()[0]})
		if !strings.Contains(strings.Join(why.GetSentences(), " "), "canary has not opened the shard") {
			w.t.Errorf("got the explanation %v and the error %v", why, err)
		}
		if all, err := c.Processes(w.t.Context(), "shard/orders/*"); len(all) != 2 || all[0].HeldBack != "" || all[1].HeldBack != "stalled" {
			w.t.Errorf("got the processes %v and the error %v", all, err)
		}
	})
}

func TestOpenTimeoutEndsOnlyAnOpeningThatTakesTooLong(t *testing.T) {
	withReplicas(t, func(w *replicaWorld) {
		w.start("web", replicaSpec{sets: podOrders, openTimeout: 2 * time.Second})
		time.Sleep(5 * time.Second)
		w.figures()
		w.start("canary", replicaSpec{sets: podOrders, openTimeout: 2 * time.Second, broken: "gained-hangs"})
		time.Sleep(30 * time.Second)
		if f := w.figures(); f.LongestGap > 3*time.Second || f.Cold != 6 {
			w.t.Errorf("got %+v, want three tries with two shards, of 2 s each", f)
		}
	})
}
