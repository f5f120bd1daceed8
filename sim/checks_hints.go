package sim

import (
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// expectTakeover is called when a replica's process has ended, and every other replica has been told so. If it was the
// registrar of a healthy cluster, another replica must campaign before the election timeout would make it.
func (w *World) expectTakeover(r *replica) {
	s, ended := &w.scenario, w.Now
	timeout := s.electionTimeout()
	within := timeout/2 + s.roundTrip()
	calm := ended - 2*int64(timeout) // a link that has failed lately is no sign of a crash
	all := uint(1)<<len(w.replicas) - 1
	if w.checks.stable == nil || s.Spares > 0 || s.HeartbeatInterval != 0 || within >= timeout ||
		w.health.term.replica != r.id || w.registrarSince() > calm || w.healthySince(all) > calm {
		return
	}
	before := w.campaignsBesides(r)
	w.After(within, func() {
		if r.Up || w.healthySince(all&^bitOf(r.id)) > ended {
			return
		}
		w.probe("crash of an undisturbed registrar")
		if w.campaignsBesides(r) == before {
			w.checks.failf(check.HeededHintProperty, "", "the process of %s ended %v ago, and no replica has campaigned", r.Name, within)
		}
	})
}

// healthySince returns since when a set of replicas is an untouched majority, or never.
func (w *World) healthySince(set uint) int64 {
	for _, m := range w.health.majorities {
		if m.set == set {
			return m.since
		}
	}
	return never
}

func (w *World) campaignsBesides(r *replica) (n uint64) {
	for _, o := range w.replicas {
		if o != r {
			n += o.status.Campaigns
		}
	}
	return n
}

// heedWithin is how soon a healthy registrar writes to the log what gossip has told it.
const heedWithin = 1500 * time.Millisecond

// checkHeeded checks that a member is barred when gossip has long told a healthy registrar that its version is unsupported.
func (w *World) checkHeeded(r *replica, m *member, toldAt int64) {
	ref := &w.checks.reference
	if w.checks.stable == nil || w.health.term.replica != r.id || w.registrarSince() > toldAt ||
		w.Now-toldAt < int64(heedWithin+w.scenario.roundTrip()) || !ref.sessions[m.session] {
		return
	}
	if !ref.unsupported[m.member] {
		w.checks.failf(check.HeededHintProperty, "", "gossip has told %s since %v that %s is unsupported, and the log does not say so",
			r.Name, time.Duration(toldAt), m.member)
	}
}
