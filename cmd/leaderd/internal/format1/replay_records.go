package format1

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// record appends an audit record about a scope and its leader, if it has one.
func (g *replay) record(kind core.EventKind, sc *logpb.Scope, reason string) {
	r := &core.Record{
		Kind: uint32(kind), Scope: sc.Spec.Id, ScopeKind: sc.Spec.Kind, Labels: sc.Spec.Labels, Term: sc.Term, Fence: sc.Fence,
		Reason: reason, IssuedWallNs: sc.IssuedWallNs,
	}
	if s := g.sessions[sc.Leader]; s != nil {
		r.MemberId, r.Session = s.MemberId, s.Id
	}
	g.keep(r)
}

// keep completes a record and appends it to the chain.
func (g *replay) keep(r *core.Record) {
	g.ordinal++
	r.Seq, r.Revision, r.Ordinal, r.WallNs = g.NextAuditSeq, g.Revision, g.ordinal, g.wallNs
	r.CorrelationId, r.Actor, r.Why, r.PrevHash = g.command.CorrelationId, g.command.Actor, g.command.Why, g.AuditHead
	r.Hash = hashRecord(r)
	g.NextAuditSeq, g.AuditHead, g.History = r.Seq+1, r.Hash, append(g.History, r)
	g.noteIncident(r)
}

func (g *replay) lastRecordTime() int64 {
	if len(g.History) == 0 {
		return 0
	}
	return g.History[len(g.History)-1].WallNs
}

// hashRecord is the old hash formula. The registry only verifies such hashes.
func hashRecord(r *core.Record) []byte {
	var b []byte
	numbers := func(all ...uint64) {
		for _, n := range all {
			b = binary.BigEndian.AppendUint64(b, n)
		}
	}
	texts := func(all ...string) {
		for _, s := range all {
			numbers(uint64(len(s)))
			b = append(b, s...)
		}
	}
	numbers(r.Seq, r.Revision, uint64(r.Ordinal), uint64(r.Kind))
	texts(r.Scope, r.ScopeKind)
	numbers(uint64(len(r.Labels)))
	for _, key := range core.SortedKeys(r.Labels) {
		texts(key, r.Labels[key])
	}
	texts(r.MemberId)
	numbers(r.Session, r.Term, r.Fence)
	texts(r.Reason, r.CorrelationId, r.Actor)
	numbers(uint64(r.WallNs), uint64(r.IssuedWallNs)) //nolint:gosec // only hashed
	texts(string(r.PrevHash))
	if r.Why != "" {
		texts("why", r.Why)
	}
	if r.Subject != "" {
		texts("subject", r.Subject)
	}
	sum := sha256.Sum256(b)
	return sum[:]
}

// incident identifies a split brain, which was recorded only once among the latest records.
type incident struct {
	reason, scope, member string
	fence, session        uint64
}

func incidentOf(r *core.Record) incident {
	return incident{r.Reason, r.Scope, r.MemberId, r.Fence, r.Session}
}

func (g *replay) noteIncident(r *core.Record) {
	if core.EventKind(r.Kind) == core.EventSplitBrain {
		g.incidents[incidentOf(r)] = r.Seq
	}
}

const leaderGone = "leader-gone"

func (g *replay) reportSplitBrain(reports []*logpb.SplitBrain) {
	if len(reports) > maxObservations || slices.ContainsFunc(reports, invalidReport) {
		return
	}
	for _, p := range reports {
		r := &core.Record{Kind: uint32(core.EventSplitBrain), Scope: p.Scope, MemberId: p.MemberId, Fence: p.Fence, Reason: p.Reason}
		if sc := g.scopes[p.Scope]; sc != nil {
			r.ScopeKind, r.Labels = sc.Spec.Kind, sc.Spec.Labels
		}
		if all := g.sessionsOf(p.MemberId); p.Reason == leaderGone && len(all) > 0 {
			r.Session = all[len(all)-1].Id
		}
		if seq := g.incidents[incidentOf(r)]; seq == 0 || seq+maxHistory < g.NextAuditSeq {
			g.keep(r)
		}
	}
}

func invalidReport(p *logpb.SplitBrain) bool {
	switch {
	case core.CheckMemberID("", p.MemberId) != nil:
		return true
	case p.Reason == leaderGone:
		return p.Scope != "" || p.Fence != 0
	}
	return p.Reason != "two-claimants" && p.Reason != "unknown-claimant" || p.Fence == 0 || core.ParseScopeID(p.Scope) != nil
}
