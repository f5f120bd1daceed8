package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Reasons for reporting a split-brain.
const (
	// SplitBrainTwoClaimants: a member claims a scope that the leader according to the log claims
	// as well.
	SplitBrainTwoClaimants = "two-claimants"
	// SplitBrainUnknownClaimant: a member claims a scope under a fence that is unknown to the log
	// or no longer current.
	SplitBrainUnknownClaimant = "unknown-claimant"
	// SplitBrainLeaderGone: gossip says that a leader is dead or has left although its lease is
	// valid.
	SplitBrainLeaderGone = "leader-gone"
	// SplitBrainSetBack: a member has seen a fence that the log never gave. Either the log was set
	// back to an older state, or the member is wrong.
	SplitBrainSetBack = "log-set-back"
)

// Incident identifies a split-brain. Each one is reported once, as long as its record is kept.
type Incident struct {
	Reason, Scope, Member string
	Fence, Session        uint64
}

func incidentOf(r *core.Record) Incident {
	if r.Reason == SplitBrainSetBack {
		return Incident{Reason: r.Reason, Member: r.MemberId} // one for each member, not for each scope and fence it reports
	}
	return Incident{Reason: r.Reason, Scope: r.Scope, Member: r.MemberId, Fence: r.Fence, Session: r.Session}
}

// reportSplitBrain records reports of a split-brain. It changes no leadership.
func (g *Registry) reportSplitBrain(c *logpb.ReportSplitBrain) *core.Error {
	if len(c.Reports) == 0 || len(c.Reports) > MaxObservations {
		return core.Invalid("reports", "%d; want 1 to %d", len(c.Reports), MaxObservations)
	}
	for _, p := range c.Reports {
		if err := checkReport(p); err != nil {
			return core.AsRefusal(err)
		}
	}
	for _, p := range c.Reports {
		if p.Reason == SplitBrainSetBack && g.Gave(core.Claim{Scope: p.Scope, Fence: p.Fence}) {
			continue // the log has given the fence since
		}
		if r := g.splitBrain(p); !g.history.Reported(incidentOf(r)) {
			g.keep(r)
		}
	}
	return nil
}

func checkReport(p *logpb.SplitBrain) error {
	if err := core.CheckMemberID("memberId", p.MemberId); err != nil {
		return err
	}
	gone := p.Reason == SplitBrainLeaderGone
	switch {
	case !gone && p.Reason != SplitBrainTwoClaimants && p.Reason != SplitBrainUnknownClaimant && p.Reason != SplitBrainSetBack:
		return core.Invalid("reason", "%q; want %s, %s, %s or %s", p.Reason, SplitBrainTwoClaimants, SplitBrainUnknownClaimant, SplitBrainLeaderGone, SplitBrainSetBack)
	case gone && (p.Scope != "" || p.Fence != 0):
		return core.Invalid("scope", "a leader that is gone is gone from all that it leads: want no scope and no fence")
	case !gone && p.Fence == 0:
		return core.Invalid("fence", "0 is no fence; name the one that is claimed")
	case !gone:
		return core.ParseScopeID(p.Scope)
	}
	return nil
}

// splitBrain returns the record of a report. A leader that is gone is identified by its session,
// so that it is reported again if it is gone in a later one.
func (g *Registry) splitBrain(p *logpb.SplitBrain) *core.Record {
	r := &core.Record{Kind: uint32(core.EventSplitBrain), Scope: p.Scope, MemberId: p.MemberId, Fence: p.Fence, Reason: p.Reason}
	if sc := g.scopes[p.Scope]; sc != nil {
		r.ScopeKind, r.Labels = sc.Spec.Kind, sc.Spec.Labels
	}
	if p.Reason == SplitBrainLeaderGone {
		id, _ := g.SessionOf(p.MemberId)
		r.Session = uint64(id)
	}
	return r
}
