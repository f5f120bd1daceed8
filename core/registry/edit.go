package registry

import "github.com/omnirelay/leadership/core/logpb"

// The messages of scopes and sessions are shared with snapshots and lists, instead of copied for
// them: neither holds up the replica. So only the entry that made a message may modify it. Call edit
// or editSession before a change; the message is replaced if it is older.

func (g *Registry) edit(sc *scope) {
	if sc.made != g.state.Revision {
		sc.Scope, sc.made = cloneScope(sc.Scope), g.state.Revision
		g.state.Scopes[sc.at] = sc.Scope
	}
}

// cloneScope does what shallowClone does: every election waits for it.
func cloneScope(s *logpb.Scope) *logpb.Scope {
	return &logpb.Scope{
		Spec: s.Spec, Term: s.Term, Leader: s.Leader, Fence: s.Fence, IssuedWallNs: s.IssuedWallNs, ResignedBy: s.ResignedBy,
		Ask: s.Ask, VacantSinceNs: s.VacantSinceNs, Failover: s.Failover, Changed: s.Changed, Rests: s.Rests,
		DeclaredBy: s.DeclaredBy, Hold: s.Hold, OnDemand: s.OnDemand, Abandoned: s.Abandoned, Lease: s.Lease,
		Assigned: s.Assigned, FormerOwner: s.FormerOwner, Leaving: s.Leaving, ReturnsTo: s.ReturnsTo, Returned: s.Returned,
		Opening: s.Opening, OpenFailed: s.OpenFailed, WaitingSinceNs: s.WaitingSinceNs, AwaitsRetry: s.AwaitsRetry, Retries: s.Retries,
		Lock: s.Lock, UnservedSinceNs: s.UnservedSinceNs, FailedAttempts: s.FailedAttempts,
	}
}

func (g *Registry) editSession(s *session) {
	if s.made != g.state.Revision {
		s.Session, s.made = cloneSession(s.Session), g.state.Revision
		g.state.Sessions[findSession(g.state.Sessions, s.Id)] = s.Session
	}
}

// cloneSession is like cloneScope. It shares the labels, which never change.
func cloneSession(s *logpb.Session) *logpb.Session {
	return &logpb.Session{
		Id: s.Id, MemberId: s.MemberId, Labels: s.Labels, Weight: s.Weight, TtlNs: s.TtlNs, OpenedAt: s.OpenedAt, Anew: s.Anew,
		Stands: s.Stands, Noted: s.Noted, NotedAgeNs: s.NotedAgeNs, NotedAt: s.NotedAt, Wish: s.Wish, Prepares: s.Prepares, Address: s.Address,
		Renewals: s.Renewals, Process: s.Process, ResponsiveSinceNs: s.ResponsiveSinceNs, SuspendedAt: s.SuspendedAt,
		JoinedNs: s.JoinedNs, Resumed: s.Resumed, Failures: s.Failures, FailedNs: s.FailedNs, SlowestOpenNs: s.SlowestOpenNs,
		HasOpened: s.HasOpened, OpenFailedNs: s.OpenFailedNs, Unprepared: s.Unprepared, FailedPrepares: s.FailedPrepares, PrepareFailedNs: s.PrepareFailedNs,
		LapsedNs: s.LapsedNs,
		Ended:    s.Ended,
	}
}

func (g *Registry) addScope(sc *scope) {
	sc.at, sc.cordoned = len(g.state.Scopes), g.state.ScopeCordons[sc.Spec.Id] != nil
	sc.set = setOf(sc)
	g.countInSet(sc, 1)
	g.state.Scopes, g.listed = append(g.state.Scopes, sc.Scope), append(g.listed, sc)
	g.scopes[sc.Spec.Id] = sc
	g.trackFast(sc)
	g.demand.update(sc)
}

// trackFast updates the index of scopes with FAST failover after sc.Spec changed.
func (g *Registry) trackFast(sc *scope) {
	if sc.Spec.Failover == logpb.ScopeSpec_FAILOVER_FAST {
		g.fast[sc.Spec.Id] = sc
	} else {
		delete(g.fast, sc.Spec.Id)
	}
}

// removeScope puts the last scope of the list in the place of this one.
func (g *Registry) removeScope(sc *scope) {
	last := len(g.state.Scopes) - 1
	moved := g.state.Scopes[last]
	g.scopes[moved.Spec.Id].at = sc.at
	g.state.Scopes[sc.at], g.state.Scopes[last] = moved, nil
	g.listed[sc.at], g.listed[last] = g.listed[last], nil
	g.state.Scopes, g.listed = g.state.Scopes[:last], g.listed[:last]
	delete(g.scopes, sc.Spec.Id)
	g.countInSet(sc, -1)
	g.demand.remove(sc)
	delete(g.fast, sc.Spec.Id)
}
