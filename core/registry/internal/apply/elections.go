package apply

import (
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file elects leaders and vacates scopes. Package election chooses the winners.

// elect makes the winner the leader of a vacant scope, with a new term and a new fence.
func (g *Machine) elect(sc *scope, chosen election.Choice) {
	s := chosen.Winner
	g.EditScope(sc)
	same := sc.ResignedBy == s.Id
	leftLapsing := sc.Returned // its last leader did not resign, so rebalancing may return it
	sc.Term++
	sc.LeaderSession, sc.Leader = s, s.Id
	g.LedScopes++
	sc.Fence = g.State.NextFence
	g.State.NextFence++
	sc.IssuedWallNs = g.Entry.WallNs
	sc.Failover = sc.Spec.Failover
	sc.Returned, sc.ReturnsTo = sc.ReturnsTo == s.Id, 0
	if same || leftLapsing {
		sc.ResignedBy = 0
	}
	if len(sc.Rests) > 0 {
		g.setBackOffs(sc, g.liveBackOffs(sc))
	}
	g.Vacant.Remove(sc)
	s.Leads[sc.Spec.Id] = sc
	sc.CountShard(1)
	sc.WaitingSinceNs, sc.AwaitsRetry = 0, false
	g.setOpening(sc, s.Reports(sc))
	g.CountShare(sc, 1)
	g.markViewChanged(s, sc)
	g.CountSpread(sc, 1)
	g.TrackUnmet(sc)
	g.recordElection(sc, chosen)
	g.updateOnDemand(sc, s)
}

func (g *Machine) vacate(sc *scope, kind core.EventKind, reason string) {
	leader := sc.LeaderSession
	if sc.Retiring() {
		kind = core.EventLost
	}
	if g.IsFull(leader, sc) { // it may lead another one now
		g.outcome.Unfilled = true
	}
	g.EditScope(sc)
	g.trackOutage(sc, kind == core.EventExpired && reason != core.ReasonMoved || g.workFailed(sc))
	g.record(kind, sc, leader, reason)
	g.countLoss(sc, kind, reason)
	g.CountSpread(sc, -1)
	sc.CountShard(-1)
	g.CountShare(sc, -1)
	sc.Opening = false
	g.rememberOwner(sc, kind)
	delete(g.Leaving, sc.Spec.Id)
	delete(leader.Leads, sc.Spec.Id)
	g.setHandover(sc, nil)
	g.markSessionChanged(leader)
	sc.LeaderSession, sc.Leader, sc.Hold, sc.Leaving = nil, 0, nil, false
	g.LedScopes--
	g.TrackUnmet(sc)
	sc.VacantSinceNs = g.Entry.WallNs
	sc.Abandoned = sc.OnDemand && (kind != core.EventSteppedDown || g.workFailed(sc))
	g.Demand.Update(sc)
	g.interruptRun(sc)
	g.toFill = append(g.toFill, sc)
}

// electNamed elects the successor named by a handover, if it can still lead and is responsive.
func (g *Machine) electNamed(sc *scope, handover *logpb.Ask) bool {
	if g.State.Forming {
		return false
	}
	best := g.NamedSuccessor(election.SuccessorIn(handover), sc)
	if best == nil || best.Noted && g.Follows(rule.ResponsiveSuccessorsOnly) {
		return false
	}
	if g.DropsSuccessor(best, sc, handover) {
		return false
	}
	basis := core.BasisSuccessor
	if handover.Reason == core.AskAssign {
		if !sc.AssignedTo(best) { // the assignment has changed, or the process has gone
			return false
		}
		basis = core.BasisAssigned
	}
	g.elect(sc, election.Choice{Winner: best, Basis: basis})
	return true
}

// openVacancies adds the vacancies that match a selector to toFill. If there are many, it adds only the first ones.
func (g *Machine) openVacancies(sel *logpb.Selector) {
	found := g.Vacant.Matching(sel, g.MaxElections+1)
	g.toFill = append(g.toFill, found...)
	if len(found) > g.MaxElections {
		g.outcome.Unfilled = true
	}
}

// electPlanned elects leaders for the vacancies and orphans that a plan has found.
func (g *Machine) electPlanned(c *logpb.Elect) {
	avoided := map[*scope]election.Exclusion{}
	more := !g.EntryLimitsShards() // the proposer of a batch knows what is left
	for _, id := range c.Scopes {
		sc := g.Scopes[id]
		more = more || sc == nil || !g.IsPooled(sc)
		switch {
		case sc == nil:
		case sc.Orphaned():
			if end := sc.LeaderSession.Ended; end.Reason == core.ReasonExpired {
				avoided[sc] = g.PossibleRestarts(sc.LeaderSession, end.WallNs)
			}
			g.expireOrphan(sc)
		case g.Vacant.ByID[id] != nil:
			g.toFill = append(g.toFill, sc)
		}
	}
	ballot := g.NewBallot()
	ballot.AvoidedBy = avoided
	g.fillVacanciesWith(&ballot)
	g.examined += ballot.Examined
	g.outcome.Unfilled = g.outcome.Unfilled || more
}

// fillVacancies elects leaders for the open vacancies, in order of their ids. Those beyond the limit
// of the entry stay vacant.
func (g *Machine) fillVacancies() {
	ballot := g.NewBallot()
	g.fillVacanciesWith(&ballot)
	g.examined += ballot.Examined
}

func (g *Machine) fillVacanciesWith(ballot *election.Ballot) {
	open := g.OwnersFirst(g.ElectionOrder(g.toFill))
	g.toFill = nil
	ballot.Roster.KeepGrades(len(open) > 1)
	defer ballot.Roster.KeepGrades(false)
	for _, sc := range open {
		if sc.LeaderSession != nil || g.Scopes[sc.Spec.Id] != sc {
			continue // elected or retired meanwhile
		}
		if ballot.AvoidedBy != nil {
			ballot.Avoided = ballot.AvoidedBy[sc]
		}
		if g.WaitsForRetry(sc, ballot.WallNs) {
			g.outcome.Unfilled = true
		} else if !g.State.Forming && g.elected < g.MaxElections && !g.AwaitsResponse(sc) && (ballot.OnRequest || !g.defersToBatch(sc, &g.electedShards)) {
			before := ballot.ZoneWork
			if chosen := ballot.Choose(sc); chosen.Winner != nil {
				if ballot.StaysVacant(sc, chosen.Winner) {
					g.setDeadline(sc)
					g.Vacant.Add(sc)
					g.outcome.Unfilled = true
					continue
				}
				g.elect(sc, chosen)
				ballot.Roster.Regrade(&g.Elector, chosen.Winner)
				g.elected += 1 + (ballot.ZoneWork-before)/election.ZoneWorkPerElection
				continue
			}
		}
		g.Vacant.Add(sc)
		if g.elected >= g.MaxElections {
			g.outcome.Unfilled = true
		}
	}
	g.examined += len(open)
}

// A service that fails releases its scope cleanly, like one that was stopped. Its resignation therefore lists the fences
// under which work has failed. So does the close of a session, which may overtake that resignation.

// setFailedFences keeps a command's failures apart from g.Command, which a handover replaces with its requester's.
func (g *Machine) setFailedFences(fences []uint64) { g.failedFences = fences }

// workFailed reports whether the current command ends the leadership of a service whose work has failed. The caller of a lock
// gets its own error, and a job has its result.
func (g *Machine) workFailed(sc *scope) bool {
	return slices.Contains(g.failedFences, sc.Fence) && !sc.Lock && g.Jobs.Get(sc.Spec.Id).GetLastRun().GetFence() != sc.Fence
}

// The functions below record since when a scope has been unserved, across leaderships that did not serve it. Monitoring and
// plans read that time, but elections do not. It is stored because a report leaves no record, and a reader in direct mode
// has not seen earlier entries.
//
// A shard whose leader reports is served from the report on. Other leaders never say that their work has begun, so they
// count as serving unless they fail one after another.

// endOutage makes the next outage begin with the next vacancy. Call EditScope first.
func endOutage(sc *scope) { sc.UnservedSinceNs, sc.FailedAttempts = 0, 0 }

func (g *Machine) countFailedAttempt(sc *scope) {
	if g.Follows(rule.OutageClocks) && sc.FailedAttempts < math.MaxUint32 {
		sc.FailedAttempts++
	}
}

// trackOutage is called just before a leadership ends. failed means that the leader has died, or that its work has failed.
// Call EditScope first.
func (g *Machine) trackOutage(sc *scope, failed bool) {
	if !g.Follows(rule.OutageClocks) || sc.Orphaned() {
		return
	}
	lived := time.Duration(g.Entry.WallNs - g.unresponsiveNs(sc.LeaderSession) - sc.IssuedWallNs)
	if !sc.Opening && (!failed || lived >= tables.SteadyAfter || sc.LeaderSession.Reports(sc)) {
		endOutage(sc)
		return
	}
	// A first crash begins a new outage, unless it follows a long one.
	if sc.Opening || sc.FailedAttempts > 0 || time.Duration(sc.IssuedWallNs-tables.UnservedSince(sc.Scope)) >= tables.SteadyAfter {
		sc.UnservedSinceNs = tables.UnservedSince(sc.Scope)
	}
	// A standby that died together with the leader can be elected before it expires. It has attempted nothing.
	if failed && -lived < time.Duration(sc.LeaderSession.TtlNs/2) {
		g.countFailedAttempt(sc)
	}
}
