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

// incident identifies a split-brain. Each one is reported once, as long as its record is kept.
type incident struct {
	reason, scope, member string
	fence, session        uint64
}

func incidentOf(r *core.Record) incident {
	if r.Reason == SplitBrainSetBack {
		return incident{reason: r.Reason, member: r.MemberId} // one for each member, not for each scope and fence it reports
	}
	return incident{reason: r.Reason, scope: r.Scope, member: r.MemberId, fence: r.Fence, session: r.Session}
}

// reportSplitBrain records what the registrar has found. It changes no leadership.
func (g *Registry) reportSplitBrain(c *logpb.ReportSplitBrain) {
	for _, p := range c.Reports {
		if g.IsNews(p) {
			g.keep(g.splitBrain(p))
		}
	}
}

// IsNews reports whether a report would be recorded: it is not in the history, nor about a fence
// that the log has given meanwhile.
func (g *Registry) IsNews(p *logpb.SplitBrain) bool {
	if p.Reason == SplitBrainSetBack && g.Gave(core.Claim{Scope: p.Scope, Fence: p.Fence}) {
		return false
	}
	return g.history.incidents[incidentOf(g.splitBrain(p))] == 0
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
