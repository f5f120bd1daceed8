package apply

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file appends audit records to the history, and tracks the changes to each session's view.

// record appends an event about a scope to the history.
func (g *Machine) record(kind core.EventKind, sc *scope, s *session, reason string) {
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
func (g *Machine) recordElection(sc *scope, chosen election.Choice) {
	var d core.Details
	if g.Follows(rule.ExplainedElections) {
		d.Basis = chosen.Basis
	}
	if s := chosen.RunnerUp; s != nil {
		d.RunnerUp = core.ProcessID(s.MemberId, s.Process)
	}
	if sc.AssignedTo(chosen.Winner) {
		d = withCoordinator(d, sc.Assigned.Coordinator)
	}
	g.recordWith(core.EventElected, sc, chosen.Winner, core.ReasonElected, d)
}

func withCoordinator(d core.Details, c *logpb.Coordinator) core.Details {
	d.Coordinator, d.CoordinatorScope, d.CoordinatorFence = c.GetMemberId(), c.GetScope(), c.GetFence()
	return d
}

func (g *Machine) recordWith(kind core.EventKind, sc *scope, s *session, reason string, d core.Details) {
	r := &core.Record{
		Kind: uint32(kind), Scope: sc.Spec.Id, ScopeKind: sc.Spec.Kind, Labels: sc.Spec.Labels, Term: sc.Term, Fence: sc.Fence,
		Reason: reason, IssuedWallNs: sc.IssuedWallNs,
	}
	if s != nil {
		r.MemberId, r.Session, r.Address = s.MemberId, uint64(s.ID()), s.Address
		d.Process = s.Process
	}
	if kind == core.EventDrainRequested && sc.Ask.GetFinal() {
		r.Subject = core.AtOnce
	} else if d != (core.Details{}) {
		r.Subject = d.String()
	}
	if kind == core.EventElected && (sc.OnDemand && !sc.Abandoned || sc.IsLeaseObject() && !sc.Lease.Expired) {
		r.WantedNs = sc.VacantSinceNs
	}
	switch {
	case kind.EndsLeadership():
		r.SilentNs = g.unresponsiveNs(s)
	case s != nil:
		r.LeaseNs = int64(core.HeardLease(time.Duration(s.TtlNs)))
	}
	g.appendRecord(r)
	g.followLease(kind, sc, s)
}

// recordMember appends an event about a member to the history.
func (g *Machine) recordMember(kind core.EventKind, member, reason, subject string) {
	g.appendRecord(&core.Record{Kind: uint32(kind), MemberId: member, Reason: reason, Subject: subject})
}

// appendRecord adds position, time, requester and reason to a record, and appends it to the history.
func (g *Machine) appendRecord(r *core.Record) {
	g.ordinal++
	r.Revision, r.Ordinal, r.WallNs = g.State.Revision, g.ordinal, g.Entry.WallNs
	r.CorrelationId, r.Actor, r.Why = g.Command.CorrelationId, g.Command.Actor, g.Command.Why
	g.History.Append(r)
	g.History.MakeRoomFor(g.Jobs.Bytes + len(g.State.GroupCordons)*groupCordonBytes + len(g.State.ScopeCordons)*scopeCordonBytes)
	g.outcome.Records = append(g.outcome.Records, r)
}

// reportSplitBrain records what the registrar has found. It changes no leadership.
func (g *Machine) reportSplitBrain(c *logpb.ReportSplitBrain) {
	for _, p := range c.Reports {
		if g.IsNewSplitBrain(p) {
			g.appendRecord(g.SplitBrainRecord(p))
		}
	}
}

// markViewChanged records that sc has changed in the views of its leader s and of a preparing successor.
func (g *Machine) markViewChanged(s *session, sc *scope) {
	g.State.Changes++
	g.EditScope(sc)
	sc.Changed = g.State.Changes
	g.queueViewChange(s, sc)
	if p := g.Sessions[core.SessionID(sc.Ask.GetPreparing())]; p != nil {
		g.queueViewChange(p, sc)
	}
}

func (g *Machine) queueViewChange(s *session, sc *scope) {
	g.markSessionChanged(s)
	s.ViewChanges = append(s.ViewChanges, tables.ViewChange{Change: sc.Changed, Scope: sc})
	if len(s.ViewChanges) > 2*(len(s.Leads)+len(s.Preparing))+64 {
		s.ViewChanges = slices.DeleteFunc(s.ViewChanges, func(n tables.ViewChange) bool { return !n.Current(s) })
	}
}

// resetView makes the next view of s a full one, because the session is new or lost a scope that
// it did not release.
func (g *Machine) resetView(s *session) {
	g.State.Changes++
	g.EditSession(s)
	s.Anew, s.ViewChanges = g.State.Changes, nil
	for _, id := range core.SortedKeys(s.Leads) {
		g.markViewChanged(s, s.Leads[id])
	}
	for _, id := range core.SortedKeys(s.Preparing) {
		g.markViewChanged(s.Preparing[id].LeaderSession, s.Preparing[id])
	}
}

// markSessionChanged adds a session to the outcome of the entry.
func (g *Machine) markSessionChanged(s *session) {
	// Many scopes often go from one session to one other.
	if all := g.outcome.Sessions; !slices.Contains(all[max(0, len(all)-2):], s.ID()) {
		g.outcome.Sessions = append(all, s.ID())
	}
}
