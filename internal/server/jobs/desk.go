package jobs

import (
	"sync"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/system/clock"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// Desk shares a copy's run queue among goroutines. They use it only within a view, so the replica needs no lock for it.
type Desk struct {
	Queue *runqueue.Queue
	Clock clock.Source
	Host  interface {
		View(func(*registry.Registry, replica.Status))
		Replan()
	}
	// Wake is called when the queue's demand or tickets may have changed. It must not block.
	Wake func()

	mu      sync.Mutex
	plans   uint64
	planned chan struct{}                    // is closed after the next plan; nil: nobody waits for that
	takes   map[*runqueue.Call]chan struct{} // each is closed when its take is no longer pending
}

// Use calls f, which may use the queue.
func (d *Desk) Use(f func(runqueue.Moment)) {
	d.Host.View(func(*registry.Registry, replica.Status) { d.inView(f) })
}

// inView is like Use, for a caller that is within a view.
func (d *Desk) inView(f func(runqueue.Moment)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(runqueue.Moment{Now: d.Clock.Now(), WallNs: wallclock.Now(d.Clock).UnixNano()})
}

// Turned wakes the requests for which the replica has news. No view may run meanwhile.
func (d *Desk) Turned() {
	if d.plans == d.Queue.Plans() {
		return
	}
	if d.plans = d.Queue.Plans(); d.planned != nil {
		close(d.planned)
		d.planned = nil
	}
	for c, decided := range d.takes {
		if !c.Pending() {
			close(decided)
			delete(d.takes, c)
		}
	}
}

// enter is [runqueue.Queue.Enter]. For a take, decided is closed when it has an outcome.
func (d *Desk) enter(r *runqueue.Request, takes bool) (c *runqueue.Call, decided <-chan struct{}, err error) {
	d.Use(func(at runqueue.Moment) {
		if c, err = d.Queue.Enter(at, r, takes); err != nil || !takes {
			return
		}
		if d.takes == nil {
			d.takes = map[*runqueue.Call]chan struct{}{}
		}
		if d.takes[c] == nil {
			d.takes[c] = make(chan struct{})
		}
		decided = d.takes[c]
	})
	if d.Wake(); decided != nil {
		d.Host.Replan()
	}
	return c, decided, err
}

func (d *Desk) leave(c *runqueue.Call, over bool) {
	d.Use(func(at runqueue.Moment) {
		d.Queue.Leave(at.Now, c, over)
		if decided := d.takes[c]; decided != nil && !c.Pending() {
			close(decided)
			delete(d.takes, c)
		}
	})
	d.Wake()
}

// outlook must be called within a view. changed is closed after the next plan.
func (d *Desk) outlook(c *runqueue.Call, g *registry.Registry) (o runqueue.Outlook, changed <-chan struct{}) {
	d.inView(func(at runqueue.Moment) {
		if d.planned == nil {
			d.planned = make(chan struct{})
		}
		o, changed = d.Queue.Outlook(at, c, g), d.planned
	})
	d.Wake()
	return o, changed
}
