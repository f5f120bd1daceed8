package controller

import (
	"slices"
	"sync"

	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

type (
	queue         = workqueue.TypedRateLimitingInterface[reconcile.Request]
	priorityQueue = priorityqueue.PriorityQueue[reconcile.Request]
	newQueueFunc  = func(string, workqueue.TypedRateLimiter[reconcile.Request]) queue
)

// filter keeps the requests that a replica does not own out of a controller's queue and away from its workers. The metrics of
// both then count only real work, and the queue of a standby does not grow with every object that has ever existed.
type filter struct {
	owned    *owned
	requests *requests
	once     sync.Once
	started  chan struct{} // closed when the controller's caches have synced and its workers run
}

// wrap returns a constructor of queues that filters those of construct.
func (f *filter) wrap(construct newQueueFunc) newQueueFunc {
	return func(name string, limiter workqueue.TypedRateLimiter[reconcile.Request]) queue {
		q := construct(name, limiter)
		f.requests.attach(q)
		if prioritized, ok := q.(priorityQueue); ok {
			return filteredPriorityQueue{prioritized, f}
		}
		return filteredQueue{q, f}
	}
}

// drops remembers a request before it decides, so that a term that begins meanwhile either admits it or queues it again.
func (f *filter) drops(r reconcile.Request) bool {
	shard := 0
	if f.owned.shardOf != nil {
		shard = f.owned.shardOf(r)
	} else if f.owned.admits(0) {
		return false // the leader has no further term
	}
	f.requests.remember(shard, r)
	return !f.owned.admits(shard)
}

func (f *filter) next(q queue, get func() (reconcile.Request, bool)) (reconcile.Request, bool) {
	f.once.Do(func() { close(f.started) })
	for {
		r, shutdown := get()
		if shutdown || !f.drops(r) {
			return r, shutdown
		}
		q.Forget(r)
		q.Done(r)
	}
}

type filteredQueue struct {
	queue
	filter *filter
}

func (q filteredQueue) Add(r reconcile.Request) {
	if !q.filter.drops(r) {
		q.queue.Add(r)
	}
}

func (q filteredQueue) Get() (reconcile.Request, bool) { return q.filter.next(q.queue, q.queue.Get) }

type filteredPriorityQueue struct {
	priorityQueue
	filter *filter
}

func (q filteredPriorityQueue) Add(r reconcile.Request) { q.AddWithOpts(priorityqueue.AddOpts{}, r) }

func (q filteredPriorityQueue) AddWithOpts(o priorityqueue.AddOpts, all ...reconcile.Request) {
	q.priorityQueue.AddWithOpts(o, slices.DeleteFunc(slices.Clone(all), q.filter.drops)...)
}

func (q filteredPriorityQueue) GetWithPriority() (r reconcile.Request, priority int, shutdown bool) {
	r, shutdown = q.filter.next(q.priorityQueue, func() (r reconcile.Request, shutdown bool) {
		r, priority, shutdown = q.priorityQueue.GetWithPriority()
		return r, shutdown
	})
	return r, priority, shutdown
}
