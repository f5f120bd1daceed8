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
	if w.store != nil {
		within += timeout / 6 // its last write may land after its end, and is then seen one heartbeat later
	}
	calm := ended - 2*int64(timeout) // a link that has failed lately is no sign of a crash
	all := uint(1)<<len(w.replicas) - 1
	if w.checks.stable == nil || s.Spares > 0 || s.HeartbeatInterval != 0 || within >= timeout ||
		w.health.term.replica != r.id || w.registrarSince() > calm || w.healthySince(all) > calm {
		return
	}
	w.health.campaign = dueCampaign{from: r, ended: ended, due: ended + int64(within), campaigns: w.campaignsBesides(r)}
}

// dueCampaign is a campaign that is due because the registrar's process has ended.
type dueCampaign struct {
	from       *replica // nil: none is due
	ended, due int64
	campaigns  uint64 // of the other replicas, before the end
}

// checkCampaigned checks an expected campaign once it is due, unless another fault has happened since.
func (w *World) checkCampaigned() {
	t := w.health.campaign
	if t.from == nil || w.Now < t.due {
		return
	}
	w.health.campaign = dueCampaign{}
	if others := (uint(1)<<len(w.replicas) - 1) &^ bitOf(t.from.id); t.from.Up || w.healthySince(others) > t.ended {
		return
	}
	w.probe("crash of an undisturbed registrar")
	if w.campaignsBesides(t.from) == t.campaigns {
		w.checks.failf(check.HeededHintProperty, "", "the process of %s ended %v ago, and no replica has campaigned",
			t.from.Name, time.Duration(w.Now-t.ended))
	}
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
