package copies

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

func (w *World) pauseStore() {
	d := w.lasting(2 * pick(w.rng, w.mix.ttls...))
	w.tracef("%s is paused for %v", w.primary.Identity, d)
	w.primary.pausedTo = max(w.primary.pausedTo, w.Now+int64(d))
	w.hurtAll(w.primary.pausedTo)
}

// promote makes v the primary. It answers after a downtime.
func (w *World) promote(v *server, down time.Duration) {
	w.tracef("%s with %d entries replaces %s with %d, and answers in %v",
		v.Identity, v.head.Lead.GetLast(), w.primary.Identity, w.primary.head.Lead.GetLast(), down)
	w.noteReplacement(w.primary, v)
	w.primary, v.downTo = v, w.Now+int64(down)
	w.hurtAll(v.downTo)
	if v.end == nil {
		w.After(w.lasting(sec), w.options.Workload.Declare)
	}
	if v.head.Lead.GetClosed() != "" {
		w.After(w.lasting(sec), w.reopenStore)
	}
}

func (w *World) downtime() time.Duration { return w.lasting(pick(w.rng, 0, 100*ms, 3*sec)) }

func (w *World) restartStore() {
	w.probe(ProbeRestart)
	w.promote(w.primary.clone(w.newIdentity()), w.downtime())
}

// failOver stops the replication to a standby, and promotes the standby later.
func (w *World) failOver() { w.failOverIn(w.lasting(pick(w.rng, 50*ms, 4*sec)), 30) }

func (w *World) failOverIn(lag time.Duration, forget int) {
	standby := w.primary.clone(w.newIdentity())
	if chance(w.rng, 50) {
		w.replaceService() // so that a session is lost
	}
	w.After(lag, func() {
		w.probe(ProbeFailover)
		w.promote(standby, w.downtime())
		w.mayForget(forget)
	})
}

// mayForget sometimes replaces all copies, so that none remembers what the store has lost.
func (w *World) mayForget(percent int) {
	if chance(w.rng, percent) {
		for _, c := range slices.Clone(w.copies) {
			w.kill(c)
		}
		w.rescale()
	}
}

// loseJump restarts the store up to six times in quick succession, and promotes a standby that has missed the last restart.
func (w *World) loseJump() {
	var restart func(more int)
	restart = func(more int) {
		w.promote(w.primary.clone(w.newIdentity()), 0)
		if more > 0 && w.left() > sec {
			w.After(between(w.rng, 200*ms, 500*ms), func() { restart(more - 1) })
			return
		}
		w.failOverIn(min(w.mix.longestTTL()+between(w.rng, -sec/2, 2*sec), w.left()), 70)
	}
	restart(pick(w.rng, 0, 5))
}

func (w *World) emptyStore() {
	w.promote(emptyServer(pick(w.rng, w.primary.Identity, w.newIdentity())), w.downtime())
	w.mayForget(30)
}

// emptyBeforeUpgrade replaces the services by those of the next release, and empties the store before the protocol is raised.
func (w *World) emptyBeforeUpgrade() {
	if w.mix.newer == 100 || w.left() < 2*sec {
		return
	}
	services := w.wanted
	w.mix.newer = 100
	w.scaleTo(0)
	w.scaleTo(services)
	w.After(sec, w.emptyStore)
}

// closeStore closes the log as a move to a cluster does. The move is then called off.
func (w *World) closeStore() {
	w.setClosed("it moves to a cluster")
	w.After(w.lasting(2*w.mix.longestTTL()), w.reopenStore)
}

func (w *World) reopenStore() { w.setClosed("") }

func (w *World) setClosed(reason string) {
	w.tracef("an operator sets the reason for which the log is closed to %q", reason)
	w.hurtAll(w.Now)
	client := &store.Client{Cluster: store.DirectCluster}
	client.Do(console{w.primary, w}, &store.Call{Close: &store.Close{Reason: reason}})
}

// console reaches a server without a network.
type console struct {
	*server
	w *World
}

func (c console) Change(change *store.Change) (uint64, error) {
	return c.w.change(c.server, change), nil
}

// splitStore promotes a standby while some copies still reach the former primary.
func (w *World) splitStore() {
	if w.former != nil {
		return
	}
	d := w.lasting(3 * w.mix.longestTTL())
	w.tracef("%s stays a primary for %v", w.primary.Identity, d)
	w.former = w.primary
	w.promote(w.primary.clone(w.newIdentity()), 0)
	w.noteFork(w.Now + int64(d))
	w.After(d, func() { w.former, w.primary.unordered = nil, true })
}

// rollBack makes the server lose writes and keep its identity.
func (w *World) rollBack() {
	earlier := w.primary.clone(w.primary.Identity)
	earlier.unordered = true
	w.After(w.lasting(4*sec), func() {
		if w.primary.Identity == earlier.Identity {
			w.promote(earlier, 0)
			w.noteFork(w.Now)
		}
	})
}
