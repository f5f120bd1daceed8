package placement_test

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

const (
	setName     = "orders"
	drainWithin = 20 * time.Second
)

// A program describes what a worker runs.
type program struct {
	load           loader
	atOnce         int  // how many loads each worker can run at a time; 0 for any number
	prepares       bool // it loads in Prepare, and in Gained only if the shard comes unprepared
	bad            bool // its shards count for the column "bad"
	openTimeout    time.Duration
	prepareTimeout time.Duration
	drain          time.Duration // the default is drainWithin
	capacity       int
	weight         uint32
	zone           string
}

// A worker is one process that is written as the manual says.
type worker struct {
	program
	s                     *service
	name                  string
	terminate, disconnect func()
	exited                chan struct{}
	stopping, gone        atomic.Bool
	prepared              sync.Map     // the keys are shards
	held                  map[int]bool // true once Gained has succeeded; guarded by s.mu
	hasOpened             bool         // guarded by s.mu
}

func scopeOf(shard int) string { return fmt.Sprintf("shard/%s/%04d", setName, shard) }

// start starts one worker.
func (s *service) start(name string, p program) *worker {
	ctx, terminate := context.WithCancel(s.t.Context())
	w := &worker{program: p, s: s, name: name, terminate: terminate, exited: make(chan struct{}), held: map[int]bool{}}
	if p.atOnce > 0 {
		w.load = queued(p.load, p.atOnce)
	}
	o := w.options(fmt.Sprintf("pod-%d:80", len(s.workers)))
	var c *client.Client
	c, w.disconnect = s.connect(o)
	s.locked(func() { s.workers = append(s.workers, w) })
	w.trace("starts")
	go func() {
		defer close(w.exited)
		defer c.Close()
		if err := w.run(ctx, c, o.Address); err != nil && ctx.Err() == nil && !w.gone.Load() {
			s.t.Errorf("%s: %v", name, err)
		}
		w.trace("exits")
		w.gone.Store(true)
	}()
	return w
}

func (w *worker) options(address string) client.Options {
	o := client.Options{MemberID: "orders-worker", Process: w.name, Address: address, Capacity: w.capacity, Weight: w.weight, Labels: map[string]string{}}
	if w.zone != "" {
		o.Labels["zone"] = w.zone
	}
	if w.prepares {
		o.Prepare = w.prepare
	}
	o.PrepareTimeout, o.OpenTimeout = w.prepareTimeout, w.openTimeout
	return o
}

func (w *worker) run(ctx context.Context, c *client.Client, address string) error {
	set, err := shards.Open(ctx, c, setName, w.s.shards)
	if err != nil {
		return err
	}
	if w.s.coordinator {
		defer w.reportLoad(set, address)()
	}
	return set.RunAndDrain(ctx, cmp.Or(w.drain, drainWithin), shards.Callbacks{Gained: w.gained, Lost: w.lost})
}

func (w *worker) prepare(ctx context.Context, t client.Token) error {
	shard, err := strconv.Atoi(path.Base(t.Scope))
	if err != nil {
		return err
	}
	w.trace("Prepare %04d begins", shard)
	if err = w.countedLoad(ctx, shard); err == nil {
		w.prepared.Store(shard, true)
	}
	w.trace("Prepare %04d returns %v", shard, err)
	return err
}

func (w *worker) gained(ctx context.Context, shard int, _ client.Token) (err error) {
	w.record(func(m *meter) {
		w.held[shard] = false
		m.gained(w, shard)
	})
	w.trace("Gained  %04d begins", shard)
	if _, prepared := w.prepared.LoadAndDelete(shard); !prepared {
		err = w.countedLoad(ctx, shard)
	}
	w.record(func(m *meter) {
		if err == nil {
			w.held[shard], w.hasOpened = true, true
		} else {
			delete(w.held, shard)
			m.failed(w, shard, err)
		}
	})
	w.trace("Gained  %04d returns %v", shard, err)
	return err
}

func (w *worker) lost(_ context.Context, shard int, _ client.Token) {
	w.record(func(*meter) { delete(w.held, shard) })
	w.trace("Lost    %04d", shard)
}

func (w *worker) countedLoad(ctx context.Context, shard int) error {
	w.record((*meter).loading)
	w.s.loading.Add(1)
	defer w.s.loading.Add(-1)
	return w.load(ctx, shard)
}

// record ignores a killed worker, whose goroutines still have to end.
func (w *worker) record(f func(*meter)) {
	if !w.gone.Load() {
		w.s.locked(func() { f(w.s.meter) })
	}
}

func (w *worker) trace(format string, args ...any) {
	if *tracing {
		w.record(func(*meter) { w.s.trace("%-8s holds %3d  %s", w.name, len(w.held), fmt.Sprintf(format, args...)) })
	}
}

// stop sends SIGTERM to workers, and waits until they have exited.
func stop(workers ...*worker) {
	for _, w := range workers {
		w.trace("gets SIGTERM")
		w.stopping.Store(true)
		w.terminate()
	}
	for _, w := range workers {
		<-w.exited
	}
}

// kill sends SIGKILL to workers.
func kill(workers ...*worker) {
	for _, w := range workers {
		w.trace("is killed")
		w.gone.Store(true)
		w.disconnect()
		w.terminate()
	}
}
