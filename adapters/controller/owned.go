package controller

import (
	"context"
	"sync"

	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// owned holds the terms under which some controllers reconcile, by shard.
type owned struct {
	shardOf func(reconcile.Request) int // nil for the leader, whose term is that of shard 0

	mu      sync.RWMutex
	terms   map[int]*term
	filters []*filter
}

// track adds a controller's requests, which are swept until ctx ends.
func (o *owned) track(ctx context.Context, rs *requests) *filter {
	go rs.keepSweeping(ctx)
	f := &filter{owned: o, requests: rs, started: make(chan struct{})}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.filters = append(o.filters, f)
	return f
}

// started returns a channel for each controller, which is closed when its workers run.
func (o *owned) started() (all []<-chan struct{}) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, f := range o.filters {
		all = append(all, f.started)
	}
	return all
}

// begin begins to reconcile a shard. The term must be visible before the requests are queued, or a worker would drop them.
func (o *owned) begin(shard int, t *term) {
	o.mu.Lock()
	if o.terms == nil {
		o.terms = map[int]*term{}
	}
	o.terms[shard] = t
	filters := o.filters
	o.mu.Unlock()
	for _, f := range filters {
		f.requests.queueAll(shard)
	}
}

// of returns the last term of a shard, which may have ended, or nil.
func (o *owned) of(shard int) *term {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.terms[shard]
}

func (o *owned) admits(shard int) bool {
	t := o.of(shard)
	return t != nil && t.led.Err() == nil
}

func (o *owned) idle() bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, t := range o.terms {
		if !t.idle() {
			return false
		}
	}
	return true
}

// cut ends the contexts of all work.
func (o *owned) cut(cause error) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, t := range o.terms {
		t.cut(cause)
	}
}
