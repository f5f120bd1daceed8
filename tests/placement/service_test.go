package placement_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/leadershiptest"
)

const (
	tick = 100 * time.Millisecond
	// patience bounds the wait for even shares.
	patience = 31 * time.Minute
	// established is the age from which a worker no longer counts as new.
	established = 62 * time.Second
)

// A service is the workers of one situation, and their registry.
type service struct {
	situation
	t        *testing.T
	cluster  *leadershiptest.Cluster // nil in direct mode
	store    *memstore.Store         // nil with a cluster
	began    time.Time
	faulty   atomic.Bool
	assigned atomic.Bool  // the coordinator has sent a plan
	loading  atomic.Int64 // the loads that are running or queued

	mu      sync.Mutex
	workers []*worker
	meter   *meter
}

// play runs a situation until the shares are even, and returns its figures.
func play(t *testing.T, sit situation) (figures row) {
	s := &service{situation: sit, t: t, meter: newMeter(make([]string, sit.shards))}
	if s.direct {
		s.store = memstore.New(true)
	} else {
		s.cluster = leadershiptest.Start(t, leadershiptest.Options{})
	}
	if s.began = time.Now(); s.coordinator {
		s.coordinate()
	}
	go func() {
		for sleep(t.Context(), tick) == nil {
			s.locked(func() { s.meter.sample(s.owners()) })
		}
	}()
	defer func() { stop(s.workers...) }()

	s.script(s)
	s.trace("the script has ended")
	allServed, allEven := s.awaitEven()
	if s.settles && allEven < patience {
		s.awaitCalm()
	}
	time.Sleep(tick) // for a last sample
	s.locked(func() { figures = maps.Clone(s.meter.row) })
	figures[served], figures[even] = allServed.Seconds(), allEven.Seconds()
	if s.coordinator && !s.assigned.Load() {
		t.Error("the coordinator has assigned nothing")
	}
	return figures
}

// startAll starts the workers prefix-0 to prefix-(n-1), a tick apart.
func (s *service) startAll(prefix string, n int, p program) []*worker {
	return s.startEvery(tick, prefix, n, p)
}

func (s *service) startEvery(interval time.Duration, prefix string, n int, p program) (started []*worker) {
	for i := range n {
		started = append(started, s.start(fmt.Sprint(prefix, "-", i), p))
		time.Sleep(interval)
	}
	return started
}

// running starts n workers and lets them settle.
func (s *service) running(n int, p program) []*worker {
	defer s.settle()
	return s.startAll("old", n, p)
}

// settle waits until the workers are established and have even shares, and then discards the figures so far.
func (s *service) settle() {
	time.Sleep(established)
	s.awaitEven()
	s.locked(func() {
		s.meter = newMeter(s.owners())
		for _, w := range s.live() {
			s.meter.holds(w)
		}
	})
	s.trace("measuring begins")
}

func (s *service) beginFault() {
	s.trace("the fault begins")
	s.faulty.Store(true)
}

// endFault lets a fault last for d more, and counts the shards that nobody has served during the last five seconds of it.
func (s *service) endFault(d time.Duration) {
	const window = 5 * time.Second
	time.Sleep(d - window)
	seen := map[int]bool{}
	for range window / tick {
		time.Sleep(tick)
		s.noteServed(seen)
	}
	s.locked(func() { s.meter.row[stuck] = float64(s.shards - len(seen)) })
	s.faulty.Store(false)
	s.trace("the fault ends")
}

// awaitEven returns the time until each shard had been served, and the time until all were served in even shares.
func (s *service) awaitEven() (allServed, allEven time.Duration) {
	seen := map[int]bool{}
	for ; !s.isEven(); allEven += tick {
		if allEven >= patience {
			s.unsettled("the shares are not even")
			break
		}
		if s.noteServed(seen); len(seen) < s.shards {
			allServed += tick
		}
		time.Sleep(tick)
	}
	return allServed, allEven
}

// awaitCalm waits until the shares have been even, with no load running, for longer than any pause between two steps.
func (s *service) awaitCalm() {
	const calm = 12 * time.Second
	for began, busy := time.Now(), time.Now(); time.Since(busy) < calm; time.Sleep(tick) {
		if s.loading.Load() > 0 || !s.isEven() {
			busy = time.Now()
		}
		if time.Since(began) >= patience {
			s.unsettled("shards are still moving")
			return
		}
	}
}

// unsettled fails the test.
func (s *service) unsettled(what string) {
	s.t.Errorf("%s after %v", what, patience)
}

func (s *service) noteServed(seen map[int]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for shard, owner := range s.owners() {
		if owner != "" {
			seen[shard] = true
		}
	}
}

// isEven reports whether all shards are served, and each worker is less than two shards off its fair share. With a
// coordinator, a worker may be a quarter off, because Balance leaves that alone.
func (s *service) isEven() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	live, weights := s.live(), 0.0
	for _, w := range live {
		weights += float64(max(w.weight, 1))
	}
	for _, w := range live {
		fair, slack := float64(s.shards)*float64(max(w.weight, 1))/weights, 1.9
		if s.coordinator {
			slack = max(slack, fair/4)
		}
		if math.Abs(float64(len(w.held))-fair) > slack {
			return false
		}
	}
	return !slices.Contains(s.owners(), "")
}

// owners names the worker that serves each shard, or "". mu is held.
func (s *service) owners() []string {
	owners := make([]string, s.shards)
	for _, w := range s.live() {
		for shard, open := range w.held {
			if open {
				owners[shard] = w.name
			}
		}
	}
	return owners
}

// live returns the workers that are running. mu is held.
func (s *service) live() []*worker {
	return slices.DeleteFunc(slices.Clone(s.workers), func(w *worker) bool { return w.gone.Load() })
}

func (s *service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *service) trace(format string, args ...any) {
	if *tracing {
		fmt.Printf("%8.3f  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
	}
}
