package cluster_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The root package finds its cluster through the environment, so this test cannot run in parallel with others.
func TestOnceOfTheRootPackage(t *testing.T) {
	t.Setenv(client.ClusterVariable, harness.StartDev(t).Manifest)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Within(20*time.Second))
	defer cancel()

	t.Run("a key runs until it succeeds, each time under a higher fence", func(t *testing.T) {
		work, failure := &countedWork{}, errors.New("the disk is full")
		for i, call := range []struct {
			key    string
			result error
			ran    bool
		}{{"v1", failure, true}, {"v1", nil, true}, {"v1", nil, false}, {"v2", nil, true}} {
			work.result = call.result
			if ran, err := leadership.Once(ctx, "billing/migration", call.key, work.run); ran != call.ran || !errors.Is(err, call.result) {
				t.Fatalf("call %d returned %v, %v; want %v, %v", i+1, ran, err, call.ran, call.result)
			}
		}
		if f := work.fences; len(f) != 3 || f[0] == 0 || f[1] <= f[0] || f[2] <= f[1] {
			t.Errorf("the work ran under the fences %v, want three that grow", f)
		}
	})
	t.Run("one of several callers runs the work of a period", func(t *testing.T) {
		const period = 100 * 365 * 24 * time.Hour // does not end during the test
		work := &countedWork{}
		var callers sync.WaitGroup
		ran, errs := make([]bool, 3), make([]error, 3)
		for i := range ran {
			callers.Go(func() { ran[i], errs[i] = leadership.OncePer(ctx, "billing/report", period, work.run) })
		}
		callers.Wait()
		runners := slices.DeleteFunc(slices.Clone(ran), func(ran bool) bool { return !ran })
		if err := errors.Join(errs...); err != nil || len(work.fences) != 1 || len(runners) != 1 {
			t.Fatalf("the work ran %d times, and the calls returned %v, %v", len(work.fences), ran, err)
		}
		if ran, err := leadership.Once(ctx, "billing/report", "1970-01-01T00:00:00Z", work.run); ran || err != nil {
			t.Errorf("Once with the start of the period as its key returned %v, %v; want false, nil", ran, err)
		}
	})
	t.Run("an error comes before any work", func(t *testing.T) {
		work := &countedWork{}
		if ran, err := leadership.OncePer(ctx, "billing/report", time.Millisecond, work.run); ran || err == nil {
			t.Errorf("a period that is too short: got %v, %v", ran, err)
		}
		t.Setenv(client.ClusterVariable, filepath.Join(t.TempDir(), "missing.json"))
		if ran, err := leadership.Once(ctx, "billing/report", "v1", work.run); ran || err == nil {
			t.Errorf("a missing cluster file: got %v, %v", ran, err)
		}
		if len(work.fences) > 0 {
			t.Error("the work ran")
		}
	})
}

// countedWork is a job that records the fencing token of each run.
type countedWork struct {
	result error
	mu     sync.Mutex
	fences []uint64
}

func (w *countedWork) run(_ context.Context, t leadership.Token) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fences = append(w.fences, t.Fence)
	return w.result
}
