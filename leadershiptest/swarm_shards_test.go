package leadershiptest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/base/backoff"
)

const (
	shardCount    = 12
	shardPrefix   = "shard/orders/"
	workerID      = "orders"
	coordinatorID = "coordinator"
	brokenID      = "orders-broken"
)

// costOf is the load that one call puts on a shard.
func costOf(shard int) int { return 1200 / (shard + 3) }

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
		s.w.startDaemon(r, after, workerID, numbered(workerID+"-"+generation, n), s.work)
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
	if p.insist("shards.Open", func() (err error) { set, err = shards.Open(p.ctx, c, workerID, shardCount); return err }) {
		main(c, set)
	}
}

func keyOf(r *http.Request) string { return r.URL.Query().Get("key") }

// work is the main function of a worker.
func (s *shardedService) work(p *proc) {
	s.with(p, func(c *client.Client, set *shards.Set) {
		var owned [shardCount]atomic.Pointer[func()] // records the end of the leadership
		mux := http.NewServeMux()
		mux.Handle("/order", set.Handler(keyOf, web{p}, http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
			shard := set.Of(keyOf(r))
			if t, _ := client.TokenOf(r.Context()); owned[shard].Load() == nil || t.Scope != set.Scope(shard) {
				s.w.with(func() { s.w.breach(ruleTrue, set.Scope(shard), "%s serves a call without owning the shard", p) })
			}
			set.AddLoad(keyOf(r), uint32(costOf(shard)))
			answer.WriteHeader(http.StatusNoContent)
		})))
		mux.HandleFunc("/load", func(answer http.ResponseWriter, r *http.Request) {
			if s.w.now() < s.overloadAt || len(c.Held()) <= shardCount*3/4 || backoff.Sleep(r.Context(), 2*time.Second) {
				set.LoadHandler().ServeHTTP(answer, r)
			}
		})
		p.server.Store(mux)
		defer p.server.Store(nil)
		on := shards.Callbacks{
			Gained: func(ctx context.Context, shard int, t client.Token) error {
				over := p.leads(ctx, t)
				if p.member == brokenID {
					defer over()
					backoff.Sleep(ctx, time.Second)
					return errWork
				}
				owned[shard].Store(&over)
				s.w.running.Go(func() { s.w.ledger.write(t.Scope, t.Fence) })
				return nil
			},
			Lost: func(_ context.Context, shard int, _ client.Token) { (*owned[shard].Swap(nil))() },
		}
		var scopes []string
		for shard := range shardCount {
			scopes = append(scopes, set.Scope(shard))
		}
		p.campaigns(scopes, func() error { return set.Run(p.ctx, on) })
	})
}

// coordinate is the main function of the manual's coordinator.
func (s *shardedService) coordinate(p *proc) {
	s.with(p, func(c *client.Client, set *shards.Set) {
		p.campaigns([]string{"global-control"}, func() error {
			return c.Run(p.ctx, []client.Scope{{ID: "global-control"}}, func(ctx context.Context, t client.Token) error {
				defer p.leads(ctx, t)()
				co, err := set.Coordinate(t, "http://worker/load", web{p})
				for err == nil {
					var loads shards.Loads
					if loads, err = co.Loads(ctx); err == nil {
						err = co.Assign(ctx, shards.Balance(loads))
					}
				}
				return err
			})
		})
	})
}

// call is the main function of the caller. It calls every shard once a second.
func (s *shardedService) call(p *proc) {
	s.with(p, func(_ *client.Client, set *shards.Set) {
		keys := map[int]string{}
		for n := 0; len(keys) < shardCount; n++ {
			keys[set.Of(fmt.Sprint(n))] = fmt.Sprint(n)
		}
		routed := set.Transport(keyOf, web{p})
		var calls sync.WaitGroup
		defer calls.Wait()
		for backoff.Sleep(p.ctx, time.Second) && !s.idle.Load() {
			for shard, key := range keys {
				calls.Go(func() { s.order(p, routed, set.Scope(shard), key) })
			}
		}
	})
}

func (s *shardedService) order(p *proc, routed http.RoundTripper, scope, key string) {
	w, from := s.w, s.w.now()
	ctx, cancel := context.WithTimeout(p.ctx, w.recovery())
	defer cancel()
	answer, err := routed.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodPost, "http://orders/order?key="+key, nil)))
	w.with(func() {
		if p.ctx.Err() == nil && w.parked(scope, from) && (!errors.Is(err, route.ErrCordoned) || w.now() > from+time.Second) {
			w.breach(ruleCordoned, scope, "a call %v got: %v", span{from, w.now()}, err)
		}
	})
	if err == nil {
		if answer.Body.Close(); answer.StatusCode == http.StatusNoContent {
			return
		}
		err = errors.New(answer.Status)
	}
	w.with(func() {
		if took := (span{from, w.now()}); p.ctx.Err() == nil && w.calm(took) && !(w.has(withBroken) && errors.Is(err, route.ErrReplaced)) {
			w.breach(ruleRouted, scope, "a call %v failed: %v", took, err)
		}
	})
}

// web carries the HTTP requests of a process to the others.
type web struct{ from *proc }

func (n web) RoundTrip(r *http.Request) (*http.Response, error) {
	trace := httptrace.ContextClientTrace(r.Context())
	if trace != nil {
		trace.GetConn(r.URL.Host)
	}
	var server *http.ServeMux
	for wait := n.from.roundTrip; server == nil; wait = time.Second / 4 {
		if !backoff.Sleep(r.Context(), wait) {
			return nil, r.Context().Err()
		}
		var to *proc
		n.from.w.with(func() {
			if i := slices.IndexFunc(n.from.w.procs, func(p *proc) bool { return p.name == r.URL.Hostname() }); i >= 0 {
				to = n.from.w.procs[i]
			}
		})
		if to == nil || to.dead.Load() || to.server.Load() == nil {
			return nil, errors.New("connection refused")
		}
		if !to.cut.Load() && !n.from.cut.Load() {
			server = to.server.Load()
		}
	}
	if trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	answer := httptest.NewRecorder()
	server.ServeHTTP(answer, r)
	return answer.Result(), r.Context().Err()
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
	shares, total, moves, wasted := map[string]int{}, 0, 0, 0
	for shard := range shardCount {
		total += weight(shard)
		for _, t := range h.tenures[fmt.Sprintf("%s%04d", shardPrefix, shard)] {
			if t.to == forever {
				shares[t.by.name] += weight(shard)
			}
			if t.from > h.now()-calmTail {
				if moves++; t.by.member == brokenID {
					wasted++
				}
			}
		}
	}
	for _, share := range shares {
		if share > total*5/4/workers+(1+transfers)*weight(0) {
			h.breach(ruleSpread, shardPrefix, "%d workers have the shares %v", workers, shares)
		}
	}
	// By now, the cluster alone has all but given up on a broken worker.
	if moves > shardCount || byLoad && wasted > 1 {
		h.breach(ruleAtRest, shardPrefix, "%d shards have moved in the last %v, %d of them to a broken worker", moves, calmTail, wasted)
	}
}
