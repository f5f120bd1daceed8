package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const (
	// keepDeleted is how long the request for a deleted object is remembered, so that a successor still reconciles the deletion.
	keepDeleted = 10 * time.Minute
	// maxUncached is how many requests of a controller are remembered that name no cached object.
	maxUncached = 100_000
	sweepEvery  = time.Minute
)

// requests remembers what a controller was asked to reconcile, whoever owned it. A new owner queues these requests, and not a list
// of objects, because they have passed the controller's predicates and mapping functions, and include deletions.
type requests struct {
	cached func(reconcile.Request) bool // reports whether the cache has an object of that name
	log    logr.Logger

	mu      sync.Mutex
	queue   queue // nil until the controller's sources start, and nothing is remembered before that
	byShard map[int]map[reconcile.Request]sighting
}

type sighting struct {
	last      time.Time
	wasCached bool
}

func (rs *requests) attach(q queue) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.queue = q
}

func (rs *requests) remember(shard int, r reconcile.Request) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byShard == nil {
		rs.byShard = map[int]map[reconcile.Request]sighting{}
	}
	if rs.byShard[shard] == nil {
		rs.byShard[shard] = map[reconcile.Request]sighting{}
	}
	rs.byShard[shard][r] = sighting{time.Now(), rs.byShard[shard][r].wasCached || rs.cached(r)}
}

// queueAll queues the requests of a shard. The latest go first, because the predecessor has most likely missed those. Like the
// initial list of a controller, they yield to new events.
func (rs *requests) queueAll(shard int) {
	rs.mu.Lock()
	q, seen := rs.queue, maps.Clone(rs.byShard[shard])
	rs.mu.Unlock()
	type entry struct {
		request reconcile.Request
		last    time.Time
	}
	all := make([]entry, 0, len(seen))
	for r, s := range seen {
		all = append(all, entry{r, s.last})
	}
	slices.SortFunc(all, func(a, b entry) int { return b.last.Compare(a.last) })
	for _, e := range all {
		if prioritized, ok := q.(priorityQueue); ok {
			prioritized.AddWithOpts(priorityqueue.AddOpts{Priority: new(handler.LowPriority)}, e.request)
		} else {
			q.Add(e.request)
		}
	}
}

func (rs *requests) keepSweeping(ctx context.Context) {
	wait.UntilWithContext(ctx, func(context.Context) { rs.sweep() }, sweepEvery)
}

// sweep forgets the requests for objects that were deleted long ago. A request that never named an object, such as the fixed key
// of a mapping function, may not come again, so it is forgotten only at the limit.
func (rs *requests) sweep() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	var uncached []time.Time
	rs.forget(func(s sighting) bool {
		if s.wasCached && time.Since(s.last) > keepDeleted {
			return true
		}
		uncached = append(uncached, s.last)
		return false
	})
	if excess := len(uncached) - maxUncached; excess > 0 {
		slices.SortFunc(uncached, time.Time.Compare)
		rs.forget(func(s sighting) bool { return s.last.Before(uncached[excess]) })
		rs.log.Info("forgot the oldest requests that name no cached object; a new owner will not repeat them", "limit", maxUncached)
	}
}

// forget deletes the requests that name no cached object and pass the test. mu is held.
func (rs *requests) forget(test func(sighting) bool) {
	for _, seen := range rs.byShard {
		maps.DeleteFunc(seen, func(r reconcile.Request, s sighting) bool { return !rs.cached(r) && test(s) })
	}
}
