package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// raises holds what the checks of a first start know.
type raises struct {
	untouched map[uint]int64  // by set of replicas: since when no fault has touched it
	oldSeenAt int64           // when an old program was last running
	newTerms  map[uint64]bool // the terms that this release has won on an outdated registry
}

// awaitsRaise reports whether some nodes may refuse to serve, because they are of this release and the registry is outdated.
func (w *World) awaitsRaise() bool {
	return w.scenario.startsOld() && w.checks.reference.rules < registry.OldestServed &&
		slices.ContainsFunc(w.running(), func(r *replica) bool { return !r.old() })
}

// measureRaise notes which nodes could hear each other, and checks that the raise does not wait without a reason.
func (w *World) measureRaise() {
	k := &w.checks.raises
	if !w.awaitsRaise() || w.checks.sla == nil {
		k.untouched = nil
		return
	}
	if slices.ContainsFunc(w.replicas, func(r *replica) bool { return r.Up && r.old() }) {
		k.oldSeenAt = w.Now
	}
	had := k.untouched
	k.untouched = map[uint]int64{}
	note := func(set uint) (lasted time.Duration) {
		if !w.untouched(set) {
			return 0
		}
		from, known := had[set]
		if !known {
			from = w.Now
		}
		k.untouched[set] = from
		return time.Duration(w.Now - max(from, k.oldSeenAt, w.health.handedOver))
	}
	for i := range w.replicas {
		for j := range i {
			note(1<<i | 1<<j)
		}
	}
	limit := 3*w.scenario.electionTimeout() + 2*sec + w.scenario.electionWindow()
	for _, m := range w.health.majorities {
		if note(m.set) > limit {
			w.checks.failf(check.TimelyRaiseProperty, "", "the registry is still at protocol %d, although a majority has been stable for %v without an old program",
				w.checks.reference.rules, limit)
		}
	}
}

// checkRaise is called when a replica writes the run's first raise. An old program that has once been replaced may have been
// rolled back too late, like any other release.
func (w *World) checkRaise(r *replica) {
	w.probe("registry raised")
	heardWithin := 2*w.scenario.electionTimeout() + w.scenario.roundTrip()
	if w.store != nil { // it shows that it is alive by taking the log over
		heardWithin += w.scenario.electionTimeout() + sec
	}
	for _, o := range w.running() {
		if !o.old() || o.installation.wasNew {
			continue
		}
		w.probe("raised without an old node")
		if lasted := w.untouchedTogether(r, o); lasted > heardWithin && w.votes(o) {
			w.checks.failf(check.ConsideredRaiseProperty, "", "%s raises the registry, although the old %s has been healthy beside it for %v", r.Name, o.Name, lasted)
		}
	}
}

// untouchedTogether returns how long two replicas have been in one set that no fault has touched.
func (w *World) untouchedTogether(a, b *replica) (longest time.Duration) {
	both := setOf([]core.NodeID{a.id, b.id})
	for set, from := range w.checks.raises.untouched {
		if set&both == both {
			longest = max(longest, time.Duration(w.Now-from))
		}
	}
	return longest
}

// votes reports whether a replica is a voter of the log.
func (w *World) votes(r *replica) bool {
	return w.store != nil || slices.Contains(w.nodes.log.Voters, r.id)
}

// checkUnserved checks after a turn that a replica does not offer to serve an outdated registry.
func (w *World) checkUnserved(r *replica) {
	if r.wasOutdated = r.outdated(); !r.wasOutdated {
		return
	}
	if r.status.Ready || r.status.TermOpen {
		w.checks.failf(check.UnservedOutdatedProperty, "", "%s is ready, or has opened its term, at protocol %d", r.Name, r.core.Registry().RulesVersion())
	}
	if k := &w.checks.raises; r.status.IsRegistrar {
		k.newTerms[r.status.RaftTerm] = true
	}
}

// checkNotForwarded checks that a replica with an outdated registry does not let the registrar serve its members and callers.
func (r *replica) checkNotForwarded(m *log.Message) {
	if r.wasOutdated && r.outdated() && (m.Keepalive != nil || slices.ContainsFunc(m.Proposal, serves)) {
		r.w.checks.failf(check.UnservedOutdatedProperty, "", "%s forwards a keepalive or the commands %v at protocol %d",
			r.Name, m.Proposal, r.core.Registry().RulesVersion())
	}
}

// checkOutdatedEntry checks an entry that follows an outdated registry. This release may write only what every release can read.
func (w *World) checkOutdatedEntry(term uint64, e *logpb.Entry) {
	if w.checks.raises.newTerms[term] && (e.MaxShards != nil || slices.ContainsFunc(e.Commands, serves)) {
		w.checks.failf(check.UnservedOutdatedProperty, "", "a registrar of this release has written {%v} before the raise", e)
	}
}

// serves reports whether a command does more than prepare the raise.
func serves(c *logpb.Command) bool {
	return c.GetAnnounceVersion() == nil && c.GetActivateVersion() == nil && c.GetJumpFence() == nil
}
