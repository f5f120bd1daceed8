package swarm

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

const (
	withSlowLoads   feature = "slow-loads"   // every shard takes seconds to load
	withUnevenLoads feature = "uneven-loads" // one shard in eight takes far longer than the others
	withQueuedLoads feature = "queued-loads" // each worker loads one shard at a time, and the first starts early
	withLongPrepare feature = "long-prepare" // workers state a longer time to prepare
)

// A loadingService has healthy workers whose shards take long to load. They come and go while others are still loading, and at last
// their database is down for a while.
type loadingService struct {
	*loadLog
	w            *world
	r            *rand.Rand
	takes        map[string]time.Duration // by scope
	slowest      time.Duration
	workers      []*proc // that have not been told to stop, oldest first
	hired        int
	databaseDown atomic.Bool
}

func drawLoading(r *rand.Rand) mix {
	m := mix{ttl: core.DefaultTTL, shardCount: mostShards, features: []feature{oneOf(r, withSlowLoads, withUnevenLoads, withQueuedLoads)}}
	m.draw(r, []chance{{inDirectMode, 50, ""}, {withPrepare, 40, ""}, {withLongPrepare, 50, withPrepare}})
	return m
}

func (w *world) playLoading(r *rand.Rand) {
	defer w.finish()
	s := &loadingService{loadLog: &loadLog{history: w.history}, w: w, r: r}
	s.drawLoadTimes()
	if s.has(withQueuedLoads) {
		s.hire(1, 0)
		time.Sleep(5 * time.Second)
	}
	s.hire(2+r.IntN(5), time.Second/5)
	for range 2 {
		s.awaitServed()
		time.Sleep(time.Minute) // an earlier death would count as a failure
		oneOf(r, s.blueGreen, s.rollOut, s.growAndLoseOne)()
	}
	s.awaitServed()
	s.loseDatabase()
	s.awaitServed()
	w.with(s.judge)
}

func (s *loadingService) drawLoadTimes() {
	s.takes, s.slowest = map[string]time.Duration{}, within(s.r, 4*time.Second, time.Minute)
	if s.has(withPrepare) && !s.has(withLongPrepare) {
		s.slowest = min(s.slowest, core.MaxPrepare-time.Second) // a longer Prepare fails
	}
	for shard := range s.shardCount {
		takes := within(s.r, s.slowest/2, s.slowest)
		if s.has(withUnevenLoads) && s.r.IntN(8) > 0 {
			takes = upTo(s.r, time.Second/4)
		}
		if s.has(withQueuedLoads) { // slowest is then the time for all shards
			takes /= time.Duration(s.shardCount)
		}
		s.takes[shardScope(shard)] = takes
	}
}

// hire starts n workers, with a pause of up to gap after each.
func (s *loadingService) hire(n int, gap time.Duration) {
	for range n {
		p := s.w.newProc(s.w.ctx, s.r, workerID, numbered(workerID, s.hired))
		s.workers, s.hired = append(s.workers, p), s.hired+1
		p.start(0, s.work)
		time.Sleep(upTo(s.r, gap))
	}
}

// retire stops the n oldest workers, and waits for their drains.
func (s *loadingService) retire(n int) {
	old := s.workers[:n]
	s.workers = s.workers[n:]
	s.with(func() { s.note("! %v are stopped", old) })
	for _, p := range old {
		p.stop()
	}
	s.awaitExit(time.Minute, old...)
}

func (s *loadingService) killOldest() {
	s.workers[0].crash()
	s.workers = s.workers[1:]
}

func (s *loadingService) blueGreen() {
	old := len(s.workers)
	s.hire(3+s.r.IntN(3), 2*time.Second)
	time.Sleep(upTo(s.r, s.slowest))
	s.retire(old)
}

func (s *loadingService) rollOut() {
	for range len(s.workers) {
		s.hire(1, 10*time.Second)
		s.retire(1)
	}
}

func (s *loadingService) growAndLoseOne() {
	s.hire(1+s.r.IntN(6), time.Second)
	time.Sleep(upTo(s.r, s.slowest))
	s.killOldest()
}

// loseDatabase makes every load fail for a while. A worker dies then, so that some shards need loading.
func (s *loadingService) loseDatabase() {
	defer s.disturbs(trouble{of: &proc{}}, "the service's database is down")()
	s.with(func() { s.healthyUntil = s.now() })
	s.databaseDown.Store(true)
	s.killOldest()
	time.Sleep(within(s.r, 10*time.Second, 40*time.Second))
	s.databaseDown.Store(false)
}

// awaitServed waits until each shard has been served. It allows for two loads, because a worker that has opened nothing may lose
// its shards 10 s after the others have opened theirs.
func (s *loadingService) awaitServed() {
	from, limit := s.now(), 2*s.slowest+10*time.Second+s.recovery()
	for waiting := true; waiting; time.Sleep(time.Second) {
		s.with(func() {
			served := s.servedSince(from)
			if waiting = served < s.shardCount; waiting && s.now() > from+limit {
				s.breach(ruleLed, shardPrefix, "after %v, only %d of %d shards have been served", limit, served, s.shardCount)
				waiting = false
			}
		})
	}
}

// work is the main function of a worker.
func (s *loadingService) work(p *proc) {
	var prepared sync.Map // by scope, when its successful Prepare began
	o, connections := p.options(), make(chan struct{}, 1)
	if s.has(withLongPrepare) {
		o.PrepareTimeout = 2 * time.Minute
	}
	if p.prepares {
		o.Prepare = func(ctx context.Context, t client.Token) error {
			began := s.now()
			s.with(func() { s.note("%s prepares for %s", p, t.Scope) })
			err := s.read(ctx, connections, t.Scope)
			if err == nil {
				prepared.Store(t.Scope, began)
			}
			return err
		}
	}
	gained := func(ctx context.Context, _ int, t client.Token) (err error) {
		l := s.begin(p, t.Scope, t.Fence)
		if began, ok := prepared.LoadAndDelete(t.Scope); ok {
			s.with(func() { l.chosen = began.(time.Duration) })
		} else {
			err = s.read(ctx, connections, t.Scope)
		}
		s.returns(l, err)
		return err
	}
	lost := func(_ context.Context, _ int, t client.Token) { s.release(p, t.Scope) }

	var c *client.Client
	if !p.insist("opening the registry", func() (err error) { c, err = p.connect(o); return err }) {
		return
	}
	defer c.Close()
	var set *shards.Set
	if p.insist("shards.Open", func() (err error) { set, err = shards.Open(p.ctx, c, workerID, s.shardCount); return err }) {
		p.campaigns(nil, func() error {
			return set.RunAndDrain(p.ctx, 20*time.Second, shards.Callbacks{Gained: gained, Lost: lost})
		})
	}
}

// read reads a shard's state from the database.
func (s *loadingService) read(ctx context.Context, connections chan struct{}, scope string) error {
	if s.databaseDown.Load() {
		pause(ctx, time.Second/20)
		return errWork
	}
	if s.has(withQueuedLoads) {
		select {
		case connections <- struct{}{}:
			defer func() { <-connections }()
		case <-ctx.Done():
		}
	}
	pause(ctx, s.takes[scope])
	return context.Cause(ctx)
}
