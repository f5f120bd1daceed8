package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// silence holds what the checks of [check.HonestSilenceProperty] know. Leases are safe because no registrar counts
// silence from before the arrival of a keepalive that any registrar acknowledges. Two leaders appear only if a broken
// promise meets several coincidences, so these checks test the promises themselves. All times are true time.
type silence struct {
	renewed   map[core.SessionID]int64 // when the latest acknowledged keepalive arrived
	lastAcked map[uint64]int64         // the same, by the term of the registrar
	takeovers []takeover
}

// takeover is the start of a term. Its registrar assumes that no earlier one acknowledges what arrives after former.
type takeover struct {
	name   string
	term   uint64
	clock  *kernel.Clock
	former core.Time
}

// keepalives are those that have reached one incarnation of a replica.
type keepalives struct {
	arrived map[core.Ack]int64
	// wroteAt is when the replica last began to change the lead record in the store, and window is the confirm
	// window that it has promised there.
	wroteAt int64
	window  time.Duration
}

func newSilence() silence {
	return silence{renewed: map[core.SessionID]int64{}, lastAcked: map[uint64]int64{}}
}

// noteArrival notes a keepalive that has reached the replica.
func (r *replica) noteArrival(in *log.Input) {
	var k *core.Keepalive
	if in.Member != nil {
		k = in.Member.Message.Keepalive
	} else if in.Message != nil {
		k = in.Message.Keepalive
	}
	if k == nil {
		return
	}
	if key := (core.Ack{Session: k.Session, Number: k.Number}); r.keepalives.arrived[key] == 0 {
		r.keepalives.arrived[key] = r.w.Now
	}
}

// noteRelay notes an acknowledgement that the replica only passes on.
func (r *replica) noteRelay(a *core.Ack) {
	delete(r.keepalives.arrived, core.Ack{Session: a.Session, Number: a.Number})
}

func (r *replica) noteWrite(c *corestore.Call) {
	if c.Append != nil {
		r.keepalives.window = time.Duration(c.Append.Lead.ConfirmWindowNs)
	}
	if c.Append != nil || c.Confirm != nil && c.Confirm.Beat {
		r.keepalives.wroteAt = r.w.Now
	}
}

// checkAck checks an acknowledgement that a replica sends.
func (r *replica) checkAck(a *core.Ack) {
	w, k, key := r.w, &r.keepalives, core.Ack{Session: a.Session, Number: a.Number}
	arrived := k.arrived[key]
	delete(k.arrived, key)
	if arrived == 0 || w.scenario.Clocks.Beyond || w.relocated(a.Session) || w.checks.light {
		return
	}
	s, term := &w.checks.silence, r.core.Status().RaftTerm
	s.renewed[a.Session], s.lastAcked[term] = max(s.renewed[a.Session], arrived), max(s.lastAcked[term], arrived)
	for i := len(s.takeovers) - 1; i >= 0 && s.takeovers[i].term > term; i-- {
		w.checkTakeover(&s.takeovers[i], term, arrived)
	}
	if late := time.Duration(arrived - k.wroteAt); k.window > 0 && w.scenario.Epsilon.Shrink(late) > k.window {
		w.checks.failf(check.HonestSilenceProperty, "", "%s acknowledges a keepalive that arrived %v after its last write to the store began, "+
			"but has promised a confirm window of %v", r.Name, late, k.window)
	}
}

// tookOver is called when a replica has become the registrar.
func (w *World) tookOver(r *replica) {
	s, t := &w.checks.silence, takeover{r.Name, r.status.RaftTerm, r.Clock, r.status.LeasesCountFrom}
	if r.core.Registry().Revision() < w.relocatedAt { // its term may belong to a log that a fence jump has replaced
		return
	}
	if w.store == nil {
		// A voter has measured the silence so far, on a clock that may run faster. The stretched TTL covers that.
		silent, drift := r.Clock.At(w.Now).Sub(t.former), w.scenario.Epsilon
		t.former = t.former.Add(drift.Stretch(silent) - drift.Shrink(silent))
	}
	s.takeovers = append(s.takeovers, t)
	for _, term := range core.SortedKeys(s.lastAcked) {
		if term < t.term {
			w.checkTakeover(&t, term, s.lastAcked[term])
		}
	}
}

func (w *World) checkTakeover(t *takeover, term uint64, arrived int64) {
	if late := t.clock.At(arrived).Sub(t.former); late > 0 {
		w.checks.failf(check.HonestSilenceProperty, "", "the registrar of term %d acknowledged a keepalive that arrived at %v, "+
			"%v after the moment from which %s counts leases in term %d", term, time.Duration(arrived), late, t.name, t.term)
	}
}

// checkDecision checks a registrar's decision about a session that takes effect. It was proposed no later than at.
func (w *World) checkDecision(k *logpb.KeeperDecision, at int64) {
	id := core.SessionID(k.Session)
	renewed, known := w.checks.silence.renewed[id]
	if !known || at == 0 || !w.checks.reference.sessions[id] {
		return
	}
	silent := time.Duration(at - renewed)
	switch ttl := w.checks.reference.ttls[id]; {
	case k.Kind == logpb.KeeperDecision_KIND_EXPIRE && silent < ttl:
		w.checks.failf(check.HonestSilenceProperty, "", "session %d is expired %v after a keepalive arrived that was acknowledged; its TTL is %v", id, silent, ttl)
	case k.Kind == logpb.KeeperDecision_KIND_NOTE && time.Duration(k.AgeNs) > w.scenario.Epsilon.Stretch(silent)+time.Microsecond:
		w.checks.failf(check.HonestSilenceProperty, "", "session %d is marked silent for %v, but a keepalive that arrived %v before was acknowledged",
			id, time.Duration(k.AgeNs), silent)
	}
}
