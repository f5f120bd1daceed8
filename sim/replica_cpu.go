package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// runQueue is the CPU of one incarnation of a replica. The loop and the work beside it are served in the order of their arrival.
type runQueue struct {
	millicores int
	freeAt     int64  // when all queued work is done
	charged    uint64 // the revision up to which applying has been paid for

	routesChanged bool
	routesSentAt  int64
}

// These repeat the timing of the host and of the route service.
const (
	maxBundleTime   = 50 * ms
	routeHeartbeat  = 500 * ms
	pacePerRouter   = 500 * time.Microsecond
	maxRoutePace    = 100 * ms
	overloadedPaces = 8
)

func (r *replica) startCPU() {
	if c := r.w.scenario.CPU; c.limited() {
		r.cpu = &runQueue{millicores: c.Millicores}
		if c.Routing {
			r.w.After(0, r.feedRouters)
		}
	}
}

// slowDownNodes gives the slow nodes their budget. It must be called once there is a registrar.
func (w *World) slowDownNodes() {
	c, registrar := w.scenario.CPU, w.nemesis.registrar()
	if c.SlowRegistrar {
		registrar.cpu.millicores = c.SlowMillicores
	}
	for i := range c.SlowFollowers {
		w.replicas[(int(registrar.id)+i)%len(w.replicas)].cpu.millicores = c.SlowMillicores
	}
}

// enqueue adds work to the run queue, and returns how long it is until that work is done.
func (r *replica) enqueue(cost time.Duration) time.Duration {
	r.cpu.freeAt = max(r.cpu.freeAt, r.w.Now) + int64(withGarbage(cost))*1000/int64(r.cpu.millicores)
	return time.Duration(r.cpu.freeAt - r.w.Now)
}

// work calls done after some work beside the loop, unless the process ends first. Without a budget it calls done at once.
func (r *replica) work(cost time.Duration, done func()) {
	if r.cpu == nil {
		done()
		return
	}
	r.later(r.enqueue(cost), done)
}

func (r *replica) later(d time.Duration, f func()) {
	life := r.Incarnation
	r.w.After(d, func() {
		if r.Up && r.Incarnation == life {
			f()
		}
	})
}

// compute blocks the loop for some work. The loop can use only one core.
func (r *replica) compute(cost time.Duration) {
	if d := max(r.enqueue(cost), cost); d > 0 {
		r.Sleep(d)
	}
}

// chargeApplied spends the time for the entries that were applied since the last call, and for their records.
func (r *replica) chargeApplied(records []*core.Record) {
	if r.cpu == nil || r.cpu.charged == r.observed {
		return
	}
	var cost time.Duration
	for ; r.cpu.charged < r.observed; r.cpu.charged++ {
		for _, c := range r.w.checks.chronicle.Commands(r.cpu.charged + 1) {
			if c.GetOpenSession() != nil {
				cost += costOpenSession
			} else {
				cost += costCommand
			}
		}
	}
	sessions, _, _ := r.core.Registry().Count()
	for _, rec := range records {
		cost += costOfRecord(rec, sessions)
	}
	r.compute(cost)
	r.enqueue(time.Duration(len(records)) * (costLogLine + costAudit))
	for _, rec := range records {
		k := core.EventKind(rec.Kind)
		r.cpu.routesChanged = r.cpu.routesChanged || k == core.EventElected || k.EndsLeadership()
	}
}

// wakeFor wakes the loop for the newest input. With a budget, a renewal waits for others, as on a host.
func (r *replica) wakeFor(in *log.Input) {
	switch {
	case r.cpu == nil || in.Member == nil || in.Member.Message.Keepalive == nil || in.Member.Message.Keepalive.Number == 1:
		r.wake()
	case len(r.inbox) == 1:
		r.later(min(core.KeepaliveInterval(r.w.scenario.TTL.D())/8, maxBundleTime), r.wake)
	}
}

// feedRouters keeps spending the time for updates and heartbeats to the routers of the attached workers.
func (r *replica) feedRouters() {
	q := r.cpu
	if !q.routesChanged && r.w.Now < q.routesSentAt+int64(routeHeartbeat) {
		r.later(10*ms, r.feedRouters)
		return
	}
	var routers int
	for _, c := range r.conns {
		if c.member.conn == c {
			routers++
		}
	}
	pace := min(time.Duration(routers)*pacePerRouter, maxRoutePace)
	if r.status.Overloaded {
		pace = min(overloadedPaces*pace, routeHeartbeat)
	}
	q.routesChanged, q.routesSentAt = false, r.w.Now
	r.later(max(r.enqueue(time.Duration(routers)*costRoutes), pace), r.feedRouters)
}

// freeze pauses the loop and the work beside it.
func (r *replica) freeze(d time.Duration) {
	r.Pause(d)
	r.cpu.freeAt = max(r.cpu.freeAt, r.w.Now) + int64(d)
}
