package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	mostShards    = 48
	shardPrefix   = "shard/orders/"
	workerID      = "orders"
	coordinatorID = "coordinator"
	brokenID      = "orders-broken"
)

// costOf is the load that one call puts on a shard.
func costOf(shard int) int { return 1200 / (shard%12 + 3) }

// A shardedService is workers, a caller, and perhaps coordinators.
type shardedService struct {
	w          *world
	overloadAt time.Duration // from when a worker with most of the shards reports late
	idle       atomic.Bool   // the traffic has ended
	transfers  atomic.Int32  // of shards by an operator, each of which may hold a shard in its place
}

func (w *world) startShards(r *rand.Rand) {
	if !w.has(withShards) {
		return
	}
	s := &shardedService{w: w, overloadAt: forever}
	w.shards = s
	growsOver := oneOf(r, time.Second, storm*3/4)
	if w.has(withOverload) { // the first worker is overloaded before the others come
		s.overloadAt, growsOver = within(r, 5*time.Second, 7*time.Second), storm*3/4
	}
	s.start(r, "a", growsOver)
	w.startDaemon(r, 0, "caller", "caller", s.call)
	if w.has(withBroken) {
		w.startDaemon(r, upTo(r, storm/2), brokenID, brokenID, s.work)
	}
}

// start starts the coordinators and the first worker now, and the other workers within the given time.
func (s *shardedService) start(r *rand.Rand, generation string, over time.Duration) {
	for n := range 2 + r.IntN(3) {
		after := within(r, over/4, over)
		if n == 0 {
			after = 0
		}
		s.w.startDaemon(r, after, workerID, numbered(workerID+"-"+generation, n), func(p *proc) {
			if n > 0 && s.w.has(withCapacity) { // the first worker takes what does not fit
				p.capacity = 7
			}
			s.work(p)
		})
	}
	for n := range 1 + r.IntN(2) {
		if s.w.has(withCoordinator) {
			s.w.startDaemon(r, 0, coordinatorID, numbered(coordinatorID+"-"+generation, n), s.coordinate)
		}
	}
}

// coldStart stops the service, and starts it under new names before its traffic returns.
func (s *shardedService) coldStart(r *rand.Rand) {
	defer s.w.disturbs(trouble{of: &proc{}}, "the sharded service stops and starts")()
	s.idle.Store(true)
	old := s.w.live(func(p *proc) bool { return p.member == workerID || p.member == coordinatorID })
	for _, p := range old {
		p.stop()
	}
	for _, p := range old {
		<-p.exited
	}
	s.start(r, "b", 5*time.Second)
	time.Sleep(5 * time.Second)
}

// with calls main with the process's client and set, unless the process is stopped first.
func (s *shardedService) with(p *proc, main func(*client.Client, *shards.Set)) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var set *shards.Set
	if p.insist("shards.Open", func() (err error) { set, err = shards.Open(p.ctx, c, workerID, s.w.shardCount); return err }) {
		if p.opened.Store(set); s.w.has(withRouters) {
			set.Table()
		}
		main(c, set)
	}
}

func shardScope(shard int) string { return fmt.Sprintf("%s%04d", shardPrefix, shard) }

// keysOf returns a key of each shard.
func (s *shardedService) keysOf(set *shards.Set) []string {
	keys := make([]string, s.w.shardCount)
	for n := 0; slices.Contains(keys, ""); n++ {
		keys[set.Of(fmt.Sprint(n))] = fmt.Sprint(n)
	}
	return keys
}

func keyOf(r *http.Request) string { return r.URL.Query().Get("key") }

// work is the main function of a worker.
func (s *shardedService) work(p *proc) {
	s.with(p, func(c *client.Client, set *shards.Set) {
		o := &owner{proc: p, set: set, linger: time.Second}
		if p.r.IntN(2) == 0 {
			o.linger = within(p.r, time.Second/10, 2*time.Second)
			set.SetLinger(o.linger)
		}
		s.w.running.Go(func() { o.runTimers(s.keysOf(set)) })
		mux := http.NewServeMux()
		mux.Handle("/order", keepMeantFence(set.Handler(keyOf, web{p}, o)))
		mux.HandleFunc("/load", func(answer http.ResponseWriter, r *http.Request) {
			if s.w.now() < s.overloadAt || len(c.Held()) <= s.w.shardCount*3/4 || backoff.Sleep(r.Context(), 2*time.Second) {
				set.LoadHandler().ServeHTTP(answer, r)
			}
		})
		p.server.Store(mux)
		defer p.server.Store(nil)
		var scopes []string
		for shard := range s.w.shardCount {
			scopes = append(scopes, set.Scope(shard))
		}
		p.campaigns(scopes, func() error { return set.RunAndDrain(p.ctx, 20*time.Second, o.callbacks()) })
	})
}

// coordinate is the main function of the manual's coordinator.
func (s *shardedService) coordinate(p *proc) {
	s.with(p, func(c *client.Client, set *shards.Set) {
		p.campaigns([]string{"global-control"}, func() error {
			return c.Run(p.ctx, []client.Scope{{ID: "global-control"}}, func(ctx context.Context, t client.Token) error {
				defer p.enter(ctx, t).leave()
				co, err := set.Coordinate(t, "http://worker/load", web{p})
				for err == nil {
					var loads shards.Loads
					if loads, err = co.Loads(ctx); err == nil {
						err = s.assign(ctx, co, shards.Balance(loads))
					}
				}
				return err
			})
		})
	})
}

// assign sends a plan, and records it.
func (s *shardedService) assign(ctx context.Context, co *shards.Coordinator, plan map[int]string) error {
	w, from := s.w, s.w.now()
	err := co.Assign(ctx, plan)
	w.with(func() {
		for shard, process := range plan {
			w.assignments = append(w.assignments, &assignment{span{from, w.now()}, shardScope(shard), process})
			w.note("%s is assigned to %q", shardScope(shard), process)
		}
	})
	return err
}

// judge checks where the shards are at the end.
func (s *shardedService) judge() {
	if s != nil {
		workers := s.w.live(func(p *proc) bool { return p.member == workerID })
		s.w.with(func() {
			s.w.judgeShards(len(workers), int(s.transfers.Load()), s.w.has(withCoordinator) && !s.idle.Load())
		})
	}
}

// judgeShards checks that no worker has much more than its share of the shards or of the load, and that few have moved
// lately. mu is held.
func (h *history) judgeShards(workers, transfers int, byLoad bool) {
	weight := func(int) int { return 1 }
	if byLoad {
		weight = costOf
	}
	shares, total, moves, wasted, tried := map[string]int{}, 0, 0, 0, map[int]bool{}
	for shard := range h.shardCount {
		total += weight(shard)
		for _, t := range h.tenures[shardScope(shard)] {
			if t.to == forever {
				shares[t.by.name] += weight(shard)
			}
			if t.from > h.now()-calmTail {
				if moves++; t.by.member == brokenID {
					wasted, tried[shard] = wasted+1, true
				}
			}
		}
	}
	for _, share := range shares {
		if share > total*5/4/workers+(1+transfers)*weight(0) {
			h.breach(ruleSpread, shardPrefix, "%d workers have the shares %v", workers, shares)
		}
	}
	// The cluster alone offers a broken worker each shard once after that shard has moved, and the worker's back-off can delay
	// those offers until now. The way back from such an offer is not a further move.
	if moves-len(tried) > h.shardCount || byLoad && wasted > 1 {
		h.breach(ruleAtRest, shardPrefix, "%d shards have moved in the last %v, %d of them to a broken worker", moves, calmTail, wasted)
	}
}
