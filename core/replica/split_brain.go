package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// splitBrain finds members that go on as leaders although the log says otherwise. The registrar
// compares the claims in their keepalives with the log, and reports in the log what it finds, so
// that every node tells the same. It changes no leadership.
type splitBrain struct {
	doubts map[core.SessionID]*doubt
	// allowed limits the reports of this registrar in its term.
	allowed core.Allowance
	// refusals may include sessions that have ended since.
	refusals []Refusal
}

// doubt is a claim that the log contradicts. It is usually a late one, so it is reported only when
// it is repeated for a TTL. Of each session one claim is watched at a time, and one is reported.
type doubt struct {
	claim core.Claim
	since core.Time
	// silent is how many keepalives came since without the claim. A member that leads more than
	// MaxClaims scopes claims them in turns.
	silent   int
	reported bool
}

// At most reportBurst split-brains are reported at once, and one a second more.
const reportBurst = 256

// beginReports starts a term.
func (r *Replica) beginReports() {
	r.splitBrain = splitBrain{doubts: map[core.SessionID]*doubt{}, allowed: core.NewAllowance(r.env.Now, reportBurst, time.Second)}
}

// receiveClaims handles the claims in a keepalive, which may be that of a session that has ended.
func (r *Replica) receiveClaims(k *core.Keepalive) {
	if !r.env.TermOpen {
		return
	}
	s, live := r.env.Registry.Session(k.Session)
	patience := s.TTL
	if live {
		r.reportSetBack(s.MemberID, k)
		r.trackRefusal(&s, k)
	} else {
		patience = r.env.Registry.LongestTTL()
	}
	all := r.splitBrain.doubts
	d := all[k.Session]
	i := slices.IndexFunc(k.Claims, func(c core.Claim) bool {
		return (d == nil || c == d.claim) && r.contradicts(k.Session, c)
	})
	switch {
	case d == nil && i >= 0:
		if len(all) == 2*core.MaxSessions { // most are of sessions that ended long ago
			maps.DeleteFunc(all, func(id core.SessionID, _ *doubt) bool { _, live := r.env.Registry.Session(id); return !live })
		}
		all[k.Session] = &doubt{claim: k.Claims[i], since: r.env.Now}
	case d == nil || d.reported:
	case i >= 0:
		d.silent = 0
		if r.env.Now.Sub(d.since) >= patience {
			d.reported = r.reportClaimant(k.Session, s.MemberID, d.claim)
		}
	default:
		if d.silent++; d.silent > core.MaxScopes/core.MaxClaims || len(k.Claims) < core.MaxClaims {
			delete(all, k.Session)
		}
	}
}

// withoutSoundClaims spares the registrar a complete list of claims that agrees with this replica's copy.
func (r *Replica) withoutSoundClaims(k *core.Keepalive) *core.Keepalive {
	contradicted := func(c core.Claim) bool { return r.contradicts(k.Session, c) }
	if n := len(k.Claims); n < manyClaims || n == core.MaxClaims || slices.ContainsFunc(k.Claims, contradicted) {
		return k
	}
	short := *k
	short.Claims = nil
	return &short
}

// manyClaims cost about as much to forward as the rest of a keepalive.
const manyClaims = 8

// contradicts reports whether the log gives a claimed scope to nobody, or to another session or
// under another fence.
func (r *Replica) contradicts(id core.SessionID, c core.Claim) bool {
	return !r.env.Registry.Leads(id, c.Scope, c.Fence) && c.Fence != 0 && core.ParseScopeID(c.Scope) == nil
}

// reportClaimant reports a member that claims what it does not lead. member is empty if its session
// has ended: then the election under that fence names it. It returns false if the report must wait.
func (r *Replica) reportClaimant(id core.SessionID, member string, c core.Claim) bool {
	if member == "" {
		records := r.env.Registry.History().Records()
		i := slices.IndexFunc(records, func(o *core.Record) bool {
			return core.EventKind(o.Kind) == core.EventElected && o.Fence == c.Fence && o.Session == uint64(id)
		})
		if i < 0 {
			return true // nobody knows whose it was
		}
		member = records[i].MemberId
	}
	reason := registry.SplitBrainUnknownClaimant
	if leader, led := r.env.Registry.Token(c.Scope); led && leader.Session != id {
		reason = registry.SplitBrainTwoClaimants
	}
	return r.reportSplitBrain(&logpb.SplitBrain{Scope: c.Scope, MemberId: member, Fence: c.Fence, Reason: reason})
}

// reportSplitBrain reports a split-brain unless it is in the log already. It returns false if the
// report must wait.
func (r *Replica) reportSplitBrain(p *logpb.SplitBrain) bool {
	if !r.env.Registry.IsNews(p) {
		return true
	}
	if !r.splitBrain.allowed.Take(r.env.Now) {
		return false
	}
	r.gossip.latest = r.initiate(&logpb.Command{Kind: &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{p}}}}).RequestId
	return true
}

// reportSetBack reports a member that has seen what this log never gave. It stops nothing, since
// the member may err or lie. A guard's floor may be a token of another scope, or one more than the
// latest token, so what a resource has required counts only if it is higher still.
func (r *Replica) reportSetBack(member string, k *core.Keepalive) {
	report := func(c core.Claim) {
		r.reportSplitBrain(&logpb.SplitBrain{Scope: c.Scope, MemberId: member, Fence: c.Fence, Reason: registry.SplitBrainSetBack})
	}
	if i := slices.IndexFunc(k.Led, r.neverGave); i >= 0 {
		report(k.Led[i])
	} else if i := slices.IndexFunc(k.Seen, r.isOutOfReach); i >= 0 {
		report(k.Seen[i])
	}
}

func (r *Replica) neverGave(c core.Claim) bool {
	return !r.env.Registry.Gave(c) && c.Fence != 0 && core.ParseScopeID(c.Scope) == nil
}

// isOutOfReach reports whether a resource that requires c would refuse even the next leader.
func (r *Replica) isOutOfReach(c core.Claim) bool {
	return c.Fence > r.env.Registry.NextFence() && r.neverGave(c)
}

// reportGoneLeaders reports members that lead according to the log, but that gossip calls dead or
// left, and that were silent for as long as a session may be before it is noted.
func (r *Replica) reportGoneLeaders() {
	for _, member := range core.SortedKeysWhere(r.gossip.members, (*gossiped).gone) {
		since := r.gossip.members[member].since
		leads := slices.ContainsFunc(r.env.Registry.SessionsOf(member), func(id core.SessionID) bool {
			s, _ := r.env.Registry.Session(id)
			return s.Led > 0 && r.env.Now >= since.Add(core.NoteAfter(s.TTL))
		})
		if leads && !r.heardSince(member, since) {
			r.reportSplitBrain(&logpb.SplitBrain{MemberId: member, Reason: registry.SplitBrainLeaderGone})
		}
	}
}
