package shards

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// loaded is a service under a constant load. Shard n gets requestRate(n) requests a second.
type loaded struct {
	*leadershiptest.Cluster
	t        *testing.T
	keys     []string // one for each shard
	prepare  time.Duration
	transfer time.Duration // Gained takes this long, and Lost a quarter of it
	prepared atomic.Int64
	gained   atomic.Int64 // by healthy workers
	wasted   atomic.Int64 // shards that a broken worker was given
	idle     atomic.Bool  // there is no load
}

func (s *loaded) open(o client.Options) *Set {
	s.t.Helper()
	set, err := Open(s.t.Context(), s.Member(o), "orders", len(s.keys))
	if err != nil {
		s.t.Fatal(err)
	}
	return set
}

func startLoaded(t *testing.T, prepare time.Duration, count int) *loaded {
	s := &loaded{keys: make([]string, count), Cluster: leadershiptest.Start(t, leadershiptest.Options{}), t: t, prepare: prepare}
	for i := 0; slices.Contains(s.keys, ""); i++ {
		s.keys[(&Set{count: len(s.keys)}).Of(fmt.Sprint(i))] = fmt.Sprint(i)
	}
	return s
}

// requestRate is so high that rounding a count of requests does not change a plan.
func requestRate(shard int) float64 { return 2.4e6 / float64(shard+4) }

// steadyLoad returns a function that adds the load of a worker's shards since its previous call. A ticker would make
// the readings vary, and a difference just within the tolerance would then start a move at any time.
func (s *loaded) steadyLoad(set *Set) func() {
	var last atomic.Int64
	last.Store(time.Now().UnixNano())
	return func() {
		now := time.Now().UnixNano()
		elapsed := time.Duration(now - last.Swap(now))
		for shard, key := range s.keys {
			if _, owns := set.client.Holds(set.Scope(shard)); owns && !s.idle.Load() && !set.opening[shard].Load() && !set.closing[shard].Load() {
				set.AddLoad(key, uint32(requestRate(shard)*elapsed.Seconds()))
			}
		}
	}
}

// A flaw is what is wrong with a worker.
type flaw int

const (
	sound      flaw = iota
	mute            // it never reports its load
	overloaded      // it does not report in time while it owns more than half of the shards
	broken          // it cannot open any shard
	unprepared      // it cannot prepare for any shard
)

// work starts a worker, and returns its client.
func (s *loaded) work(name string, flaw flaw) *client.Client {
	ctx := s.t.Context()
	set := s.open(client.Options{MemberID: name, Process: name, Address: name + ":80", Prepare: func(ctx context.Context, _ client.Token) error {
		s.prepared.Add(1)
		if flaw == unprepared {
			return errors.New("cannot prepare for the shard")
		}
		select {
		case <-ctx.Done():
		case <-time.After(s.prepare):
		}
		return ctx.Err()
	}})
	listener, addLoad := s.Listen(name+":80"), s.steadyLoad(set)
	go func() {
		_ = http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if flaw == overloaded && len(set.client.Held()) > len(s.keys)/2 {
				backoff.Sleep(r.Context(), 2*time.Second)
			}
			if flaw != broken {
				addLoad()
			}
			if flaw != mute {
				set.LoadHandler().ServeHTTP(w, r)
			}
		}))
	}()
	go func() {
		_ = set.RunAndDrain(ctx, drainWithin, Callbacks{Gained: func(ctx context.Context, _ int, _ client.Token) error {
			if flaw != broken {
				s.gained.Add(1)
				backoff.Sleep(ctx, s.transfer)
				return nil
			}
			s.wasted.Add(1)
			backoff.Sleep(ctx, 2*time.Second)
			return errors.New("cannot open the shard")
		}, Lost: func(context.Context, int, client.Token) { backoff.Sleep(ctx, s.transfer/4) }})
	}()
	return set.client
}

// coordinate returns the coordinator of a new member, once that member leads.
func (s *loaded) coordinate(name string) *Coordinator {
	s.t.Helper()
	set := s.open(client.Options{MemberID: name})
	go func() {
		_ = set.client.Run(s.t.Context(), []client.Scope{{ID: core.GlobalControl}}, func(ctx context.Context, _ client.Token) error {
			<-ctx.Done()
			return nil
		})
	}()
	c, err := set.Coordinate(s.AwaitLeader(core.GlobalControl, set.client), "http://worker/load", s.Transport(name))
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// balance runs rounds of Balance, and returns the last loads and the number of moves that it asked for.
func (s *loaded) balance(c *Coordinator, rounds int) (l Loads, moves int) {
	s.t.Helper()
	for range rounds {
		var err error
		if l, err = c.Loads(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		plan := Balance(l)
		for shard, worker := range plan {
			if worker != l.Shards[shard].Worker {
				moves++
			}
		}
		if err := c.Assign(s.t.Context(), plan); err != nil {
			s.t.Fatal(err)
		}
	}
	return l, moves
}

// wantBalanced wants the shards' real owners to be these workers, and their loads to be even and to stay so.
func (s *loaded) wantBalanced(c *Coordinator, workers ...string) {
	s.t.Helper()
	l, moves := s.balance(c, 5)
	owners, _ := c.set.Table().Leaders()
	for shard, got := range l.Shards {
		want := Shard{Worker: owners[c.set.Scope(shard)].Process, Load: requestRate(shard)}
		if got.Worker != want.Worker || got.Assignee != want.Worker || got.Load < 0.8*want.Load || got.Load > 1.2*want.Load {
			s.t.Errorf("shard %d is %+v, want about %+v", shard, got, want)
		}
	}
	if load, mean := busiest(l); load > 1.3*mean || moves > 0 || !slices.Equal(l.Workers, workers) {
		s.t.Fatalf("the busiest of %v has %.2f times the mean after %d further moves; want the workers %v", l.Workers, load/mean, moves, workers)
	}
}

func TestACoordinatorFollowsTheWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLoaded(t, 0, 24)
		s.work("a", sound)
		c := s.coordinate("first")
		s.balance(c, 3)
		s.wantBalanced(c, "a")

		for _, name := range []string{"b", "c", "d"} {
			s.work(name, sound)
		}
		s.work("mute", mute)
		s.balance(c, 10)
		s.wantBalanced(c, "a", "b", "c", "d")

		s.Pause("mute")
		s.Pause("a")
		s.balance(c, 10)
		s.wantBalanced(c, "b", "c", "d")

		s.Resume("a")
		if _, err := s.Registry().Cordon(t.Context(), &controlpb.CordonRequest{MemberId: "b", Drain: true}); err != nil {
			t.Fatal(err)
		}
		s.balance(c, 15)
		s.wantBalanced(c, "a", "c", "d")

		s.Pause("first")
		second := s.coordinate("second")
		s.wantBalanced(second, "a", "c", "d")
		s.Resume("first")
		if err := c.Assign(t.Context(), map[int]string{0: "a"}); !errors.As(err, new(*core.StaleError)) {
			t.Errorf("the former coordinator got %v, want a stale-token error", err)
		}
	})
}

func TestSlowHandoversAreAskedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLoaded(t, 10*time.Second, 24)
		s.work("a", sound)
		c := s.coordinate("first")
		s.balance(c, 3)
		s.work("b", sound)
		_, moves := s.balance(c, 35)
		s.wantBalanced(c, "a", "b")
		if prepared := int(s.prepared.Load()); moves == 0 || moves != prepared {
			t.Errorf("%d moves were asked for, and %d prepared", moves, prepared)
		}
	})
}

// Balance neither exchanges a shard that could not be prepared nor returns it to its former owner. That must end with a bad release.
func TestFailedPreparesAreForgottenWithTheirWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLoaded(t, 0, 8)
		s.work("a", sound)
		c := s.coordinate("first")
		s.balance(c, 3)
		failed := func(s Shard) bool { return s.FailedPrepares > 0 }
		bad := s.work("bad", unprepared)
		if l, _ := s.balance(c, 10); !slices.ContainsFunc(l.Shards, failed) {
			t.Fatalf("no failed Prepare is counted in %+v", l.Shards)
		}
		bad.Close()
		if l, _ := s.balance(c, 3); slices.ContainsFunc(l.Shards, failed) {
			t.Errorf("the worker has ended, but its failures still count in %+v", l.Shards)
		}
	})
}

func TestShardsKeepTheirLoadsThroughSlowMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLoaded(t, 0, 24)
		s.transfer = 12 * time.Second
		old := s.work("a", sound)
		c := s.coordinate("first")
		s.balance(c, 20)
		s.work("b", sound)
		s.work("c", sound)
		for range 60 {
			l, _ := s.balance(c, 1)
			for shard, got := range l.Shards {
				if got.Load < 0.8*requestRate(shard) {
					t.Fatalf("shard %d is %+v, want a load of %.0f", shard, got, requestRate(shard))
				}
			}
		}
		s.wantBalanced(c, "a", "b", "c")
		if loads, moved := int(s.gained.Load())-24, 24-len(old.Held()); loads != moved {
			t.Errorf("%d loads have moved %d shards", loads, moved)
		}
	})
}

func TestACoordinatorRefusesBadInput(t *testing.T) {
	set := &Set{name: "orders", count: 4}
	for _, url := range []string{"", "/load", "worker:80", "http://a b/"} {
		if _, err := set.Coordinate(client.Token{}, url, nil); err == nil || !strings.Contains(err.Error(), "invalid load URL") {
			t.Errorf("%q: got %v", url, err)
		}
	}
	for _, shard := range []int{-1, 4} {
		if err := (&Coordinator{set: set}).Assign(t.Context(), map[int]string{shard: "a"}); err == nil || !strings.Contains(err.Error(), "0 to 3") {
			t.Errorf("shard %d: got %v", shard, err)
		}
	}
}
