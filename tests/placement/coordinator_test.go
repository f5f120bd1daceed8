package placement_test

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

// coordinate runs a coordinator with [shards.Balance] until the test ends.
func (s *service) coordinate() {
	c := s.cluster.Member(client.Options{MemberID: "orders-coordinator"})
	set, err := shards.Open(s.t.Context(), c, setName, s.shards)
	s.check(err)
	balance := func(ctx context.Context, t client.Token) error {
		co, err := set.Coordinate(t, "http://worker/load", s.cluster.Transport(c.MemberID()))
		if err != nil {
			return err
		}
		for {
			loads, err := co.Loads(ctx)
			if err != nil {
				return err
			}
			if plan := shards.Balance(loads); len(plan) > 0 {
				s.trace("the coordinator assigns %v", plan)
				if err := co.Assign(ctx, plan); err != nil {
					return err
				}
				s.assigned.Store(true)
			}
		}
	}
	go func() { _ = c.Run(s.t.Context(), []client.Scope{{ID: "global-control"}}, balance) }() // play checks that it has assigned
}

// reportLoad reports the same load for each open shard, until end is called or the worker is killed.
func (w *worker) reportLoad(set *shards.Set, address string) (end func()) {
	keys := map[int]string{}
	for n := 0; len(keys) < w.s.shards; n++ {
		keys[set.Of(strconv.Itoa(n))] = strconv.Itoa(n)
	}
	ctx, end := context.WithCancel(w.s.t.Context())
	server, listener := &http.Server{Handler: set.LoadHandler()}, w.s.cluster.Listen(address)
	go func() { _ = server.Serve(listener) }()
	go func() {
		for sleep(ctx, time.Second/4) == nil && !w.gone.Load() {
			w.s.locked(func() {
				for shard, open := range w.held {
					if open {
						set.AddLoad(keys[shard], 25)
					}
				}
			})
		}
		_ = server.Close()
	}()
	return end
}
