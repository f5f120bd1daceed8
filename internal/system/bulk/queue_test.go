package bulk

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// work holds a seat for cost, and returns how long it waited for it.
func work(ctx context.Context, q *Queue, class Class, caller string, cost time.Duration) (time.Duration, error) {
	ctx, began := q.Context(ctx, caller, time.Hour), time.Now()
	err := Acquire(ctx, class)
	waited := time.Since(began)
	if err == nil {
		time.Sleep(cost)
		Release(ctx)
	}
	return waited, err
}

// flood keeps n lists of a caller going until the test ends, and counts the time that they get.
func flood(t *testing.T, q *Queue, caller string, n int, cost time.Duration) *atomic.Int64 {
	var got atomic.Int64
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for range n {
		all.Go(func() {
			for {
				if _, err := work(t.Context(), q, Lists, caller, cost); err != nil {
					return
				}
				got.Add(int64(cost))
				time.Sleep(time.Microsecond)
			}
		})
	}
	synctest.Wait()
	return &got
}

func TestListsUseHalfOfTheCPUs(t *testing.T) {
	for _, cpus := range []int{1, 2, 8} {
		virtual.Run(t, fmt.Sprint(cpus), func(t *testing.T) {
			got := flood(t, New(cpus), "greedy", 60, 40*time.Millisecond)
			time.Sleep(10 * time.Second)
			if share := time.Duration(got.Load()).Seconds() / 10 / float64(cpus); share < 0.48 || share > 0.52 {
				t.Errorf("lists have used %.2f of the CPUs", share)
			}
		})
	}
}

func TestOtherCallersAndClassesPassSixtyLists(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := New(2)
		flood(t, q, "greedy", 60, 40*time.Millisecond)
		time.Sleep(time.Second)
		if waited, err := work(t.Context(), q, Lists, "modest", 0); err != nil || waited > 40*time.Millisecond {
			t.Errorf("another caller waited %v, which is more than one list: %v", waited, err)
		}
		for _, class := range []Class{Events, Routes, Status} {
			if waited, err := work(t.Context(), q, class, "greedy", 0); err != nil || waited > 0 {
				t.Errorf("%v waited %v: %v", class, waited, err)
			}
		}
		if s := q.Stats(); s.Callers[0].Name != "greedy" || s.Classes[Lists].Waiting < 58 {
			t.Errorf("the statistics are %+v", s)
		}
	})
}

func TestCallersShareTimeAndNotCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := New(2)
		callers := map[string]*atomic.Int64{
			"many":  flood(t, q, "many", 60, 40*time.Millisecond),
			"cheap": flood(t, q, "cheap", 3, time.Millisecond),
			"one":   flood(t, q, "one", 1, 20*time.Millisecond),
			"two":   flood(t, q, "two", 1, 20*time.Millisecond),
		}
		time.Sleep(time.Minute)
		for name, got := range callers {
			if share := time.Duration(got.Load()).Minutes(); share < 0.2 || share > 0.3 {
				t.Errorf("%s has got %.2f of the time, want a quarter", name, share)
			}
		}
	})
}

func TestAWaitingCallIsRefusedBeforeItsDeadlineAndDroppedWhenAbandoned(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := New(2)
		flood(t, q, "greedy", 1, time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if waited, err := work(ctx, q, Lists, "late", 0); !errors.Is(err, errBusy) || waited != 2*time.Second {
			t.Errorf("after %v: %v", waited, err)
		}
		time.AfterFunc(time.Millisecond, cancel)
		if _, err := work(ctx, q, Lists, "gone", 0); !errors.Is(err, context.Canceled) {
			t.Errorf("an abandoned call: %v", err)
		}
		if s := q.Stats().Classes[Lists]; s.Waiting != 0 || s.Dropped != 2 {
			t.Errorf("the statistics are %+v", s)
		}
	})
}

func TestOneCallerCannotFillTheQueue(t *testing.T) {
	q := New(2)
	for _, caller := range []string{"first", "second", "third"} {
		places := 0
		for places <= maxWaiting && q.join(Lists, caller, 0, true) != nil {
			places++
		}
		if places < maxWaiting/8 || places > maxWaiting/2+1 {
			t.Errorf("%s has got %d places", caller, places)
		}
	}
}

func TestAStreamKeepsItsPlaceAcrossHeartbeats(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := New(2)
		flood(t, q, "service", 10, time.Second)
		ctx, beats, began := q.Context(t.Context(), "service", 0), 0, time.Now()
		err := AcquireForStream(ctx, Lists, 700*time.Millisecond, func() error {
			if beats++; beats > 100 {
				return errors.New("starved")
			}
			return nil
		})
		if Release(ctx); err != nil || time.Since(began) != 10*time.Second || beats != 14 {
			t.Errorf("waited %v with %d heartbeats: %v", time.Since(began), beats, err)
		}
	})
}

func TestAStuckHeartbeatHoldsNoSeat(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := New(2)
		got := flood(t, q, "other", 2, time.Second)
		_ = AcquireForStream(q.Context(t.Context(), "stuck", 0), Lists, time.Millisecond, func() error {
			time.Sleep(time.Minute)
			return errors.New("cut")
		})
		if d := time.Duration(got.Load()); d != time.Minute {
			t.Errorf("the other caller has worked for %v of that minute", d)
		}
	})
}
