package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// leaseRenewals holds what the checks know about the sessions of electors.
type leaseRenewals struct {
	writtenAt map[core.SessionID]int64  // when the latest accepted write was proposed, in true time
	counts    map[core.SessionID]uint64 // as in the reference
	givenUp   map[core.SessionID]bool   // its leadership has ended, so that an expiry changes nothing
}

func newLeaseRenewals() leaseRenewals {
	return leaseRenewals{writtenAt: map[core.SessionID]int64{}, counts: map[core.SessionID]uint64{}, givenUp: map[core.SessionID]bool{}}
}

// checkRenewals checks [check.CountedRenewalProperty] for one entry, which was proposed at true time at.
// It judges by the replies, because the Lease shows every write that was accepted.
func (w *World) checkRenewals(out *registry.Outcome, at int64) {
	if at == 0 || w.scenario.Clocks.Beyond {
		return
	}
	for _, r := range out.Records {
		if core.EventKind(r.Kind).EndsLeadership() && r.Reason != core.ReasonExpired {
			w.checks.renewals.givenUp[core.SessionID(r.Session)] = true
		}
	}
	decisions := out.Keeper
	for i, c := range out.Commands {
		action, result := c.GetWriteLease().GetAction(), out.Results[i]
		switch {
		case c.GetKeeper() != nil:
			w.checkRenewalCounted(decisions[0], at)
			decisions = decisions[1:]
		case result.Code != "" || result.Revision != out.Revision: // it was refused, or is a retry
		case action == logpb.WriteLease_ACTION_TAKE || action == logpb.WriteLease_ACTION_RENEW:
			w.checks.renewals.writtenAt[core.SessionID(result.Session)] = at
		}
	}
}

// checkRenewalCounted checks that a decision counts no silence from before the session's latest write was proposed.
func (w *World) checkRenewalCounted(a registry.KeeperApplied, at int64) {
	k, id := a.Decision, core.SessionID(a.Decision.Session)
	written, known := w.checks.renewals.writtenAt[id]
	if !known || !w.checks.reference.sessions[id] || w.checks.renewals.givenUp[id] {
		return
	}
	expires, silent, ttl := k.Kind == logpb.KeeperDecision_KIND_EXPIRE, time.Duration(at-written), w.checks.reference.ttls[id]
	switch {
	case a.Void && expires && silent < ttl:
		w.probe("expiry overtaken by a renewal")
	case a.Void:
	case expires && silent < ttl:
		w.checks.failf(check.CountedRenewalProperty, "", "session %d is expired %v after a renewal that its Lease shows; its TTL is %v",
			id, silent, ttl)
	case time.Duration(k.AgeNs) > w.scenario.Epsilon.Stretch(silent)+time.Microsecond:
		w.checks.failf(check.CountedRenewalProperty, "", "session %d is marked silent for %v, but its Lease shows a renewal from %v before",
			id, time.Duration(k.AgeNs), silent)
	}
}

// followRenewals tells the checks of liveness that a renewal in the log is a sign of life.
func (w *World) followRenewals(sessions []registry.SessionStatus) {
	for i := range sessions {
		if s := &sessions[i]; s.Renewals != w.checks.renewals.counts[s.ID] {
			w.checks.renewals.counts[s.ID] = s.Renewals
			w.checks.heard(w.Now, s.ID)
		}
	}
}
