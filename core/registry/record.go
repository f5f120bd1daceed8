package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// record appends an event about a scope to the history.
func (g *Registry) record(kind core.EventKind, sc *scope, s *session, reason string) {
	var d core.Details
	if reason == core.AskAssign {
		d = withCoordinator(d, sc.Assigned.GetCoordinator())
	}
	if kind.EndsLeadership() {
		d.Run = g.endingRun(sc)
		d.WorkFailed = g.workFailed(sc)
	}
	g.recordWith(kind, sc, s, reason, d)
}

// recordElection appends the event of an election, with the reason why the winner won.
func (g *Registry) recordElection(sc *scope, chosen choice) {
	var d core.Details
	if g.follows(explainedElections) {
		d.Basis = chosen.basis
	}
	if s := chosen.runnerUp; s != nil {
		d.RunnerUp = core.ProcessID(s.MemberId, s.Process)
	}
	if sc.assignedTo(chosen.winner) {
		d = withCoordinator(d, sc.Assigned.Coordinator)
	}
	g.recordWith(core.EventElected, sc, chosen.winner, core.ReasonElected, d)
}

func withCoordinator(d core.Details, c *logpb.Coordinator) core.Details {
	d.Coordinator, d.CoordinatorScope, d.CoordinatorFence = c.GetMemberId(), c.GetScope(), c.GetFence()
	return d
}

func (g *Registry) recordWith(kind core.EventKind, sc *scope, s *session, reason string, d core.Details) {
	r := &core.Record{
		Kind: uint32(kind), Scope: sc.Spec.Id, ScopeKind: sc.Spec.Kind, Labels: sc.Spec.Labels, Term: sc.Term, Fence: sc.Fence,
		Reason: reason, IssuedWallNs: sc.IssuedWallNs,
	}
	if s != nil {
		r.MemberId, r.Session, r.Address = s.MemberId, uint64(s.id()), s.Address
		d.Process = s.Process
	}
	if kind == core.EventDrainRequested && sc.Ask.GetFinal() {
		r.Subject = core.AtOnce
	} else if d != (core.Details{}) {
		r.Subject = d.String()
	}
	if kind == core.EventElected && (sc.OnDemand && !sc.Abandoned || sc.isLeaseObject() && !sc.Lease.Expired) {
		r.WantedNs = sc.VacantSinceNs
	}
	switch {
	case kind.EndsLeadership():
		r.SilentNs = g.silence(s)
	case s != nil:
		r.LeaseNs = int64(core.HeardLease(time.Duration(s.TtlNs)))
	}
	g.keep(r)
	g.followLease(kind, sc, s)
}

// recordMember appends an event about a member to the history.
func (g *Registry) recordMember(kind core.EventKind, member, reason, subject string) {
	g.keep(&core.Record{Kind: uint32(kind), MemberId: member, Reason: reason, Subject: subject})
}

// keep adds position, time, requester and reason to a record, and appends it to the history.
func (g *Registry) keep(r *core.Record) {
	g.ordinal++
	r.Revision, r.Ordinal, r.WallNs = g.state.Revision, g.ordinal, g.entry.WallNs
	r.CorrelationId, r.Actor, r.Why = g.command.CorrelationId, g.command.Actor, g.command.Why
	g.history.append(r)
	g.history.shareWith(g.jobs.bytes + len(g.state.GroupCordons)*groupCordonBytes + len(g.state.ScopeCordons)*scopeCordonBytes)
	g.outcome.Records = append(g.outcome.Records, r)
}
