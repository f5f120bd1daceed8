package sim

import "time"

// speed is what a host measures of its loop, and tells its members.
type speed struct {
	throttled  bool          // it has been, in any incarnation
	dueAt      int64         // when the next turn would begin without throttling
	diskTime   time.Duration // of the current turn
	overloaded bool          // as the members were last told
	laggedAt   int64         // when a turn last ended with lag; 0: never
}

// takeTurn runs one turn. A replica with a budget waits for the CPU first. If its speed is limited, it reports the lag as a host does.
func (r *replica) takeTurn() error {
	s, due := &r.speed, r.w.Now
	if s.throttled {
		due = min(due, s.dueAt)
	} else if r.cpu == nil {
		return r.drive.Turn()
	}
	s.diskTime = 0
	if r.cpu != nil {
		r.compute(0)
	}
	err := r.drive.Turn()
	r.drive.Lagged(time.Duration(r.w.Now-due) - s.diskTime)
	return err
}

// followLag must be called after each turn. It sends the notices of overload.
func (r *replica) followLag() {
	if r.status.Lagging {
		r.speed.laggedAt = r.w.Now
	}
	if is := r.status.Overloaded && !r.status.RegistrarLagsAlone; is != r.speed.overloaded {
		r.speed.overloaded = is
		for _, c := range sortedConns(r.conns) {
			c.tellOverload(is)
		}
	}
}

// wake makes the next turn due.
func (r *replica) wake() {
	r.speed.dueAt = min(r.speed.dueAt, r.w.Now)
	r.Arrived()
}

// throttle stops a replica again and again, as a CPU limit does, until lift is called.
func (r *replica) throttle(stopped, running time.Duration) (lift func()) {
	r.w.tracef(r.Name, "is throttled: it runs for %v after each stop of %v", running, stopped)
	r.speed.throttled = true
	var lifted bool
	var stop func()
	stop = func() {
		if lifted {
			return
		}
		if r.Up {
			r.HoldUntil(r.w.Now + int64(stopped))
		}
		r.w.After(stopped+running, stop)
	}
	stop()
	return func() { lifted = true }
}

// throttle leaves a replica between a sixth and a third of the time.
func (n *nemesis) throttle(r *replica, d time.Duration) {
	if r.slow > 0 { // two limits together could stop it for good
		return
	}
	r.slow++
	stopped := between(80*ms, 280*ms, n.rng)
	lift := r.throttle(stopped, between(stopped/5, stopped/2, n.rng))
	n.lasting(d, func() {
		lift()
		n.recover(&r.slow, lagDrainsWithin)
	})
}

// lagDrainsWithin is how long a node may lag after its throttling has ended.
const lagDrainsWithin = 5 * sec
