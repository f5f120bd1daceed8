package apply

import (
	"cmp"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

func (g *Machine) openSession(c *logpb.OpenSession, result *core.Result) *core.Error {
	if len(g.Sessions) >= g.MaxSessions && g.Sessions[core.SessionID(c.Replaces)] == nil {
		return core.OverLimit("sessions", "too many live sessions; wait until one ends")
	}
	old := g.Sessions[core.SessionID(c.Replaces)]
	replaced := old != nil
	if replaced && old.MemberId != c.MemberId {
		return core.Invalid("replaces", "session %d belongs to member %q", c.Replaces, old.MemberId)
	}
	if !replaced {
		if err := g.checkSessionQuota(c.MemberId); err != nil {
			return err
		}
	}
	undeclared := g.UndeclaredScopes(c.Stands...)
	if err := g.admitScopes(undeclared, core.MaxStoodScopes); err != nil {
		return err
	}
	s := tables.NewSession(&logpb.Session{
		Id: g.State.NextSession, MemberId: c.MemberId, Labels: maps.Clone(c.Labels), Weight: c.Weight, TtlNs: c.TtlNs, OpenedAt: g.State.Revision, Prepares: c.Prepares, Address: c.Address,
		Process: c.Process, Resumed: c.Replaces != 0 && g.Follows(rule.FormerOwners),
	})
	if s.Resumed {
		g.reportPolicy().resumed(s, old)
	}
	g.restartStability(s)
	s.CopiedAt = g.State.Revision
	for _, st := range c.Stands {
		s.Stands = append(s.Stands, &logpb.Stand{
			Session: s.Id, Selector: st.Selector, Priority: st.Priority, Since: g.waitingSince(st.Selector), Reports: st.Reports, Lock: st.Lock,
		})
	}
	more := tables.SessionSize(s.Session)
	if replaced {
		more -= tables.SessionSize(old.Session)
	}
	if err := g.checkSessionBytes(more); err != nil {
		return err
	}
	var kept []*scope
	if replaced {
		// After an outage its shards wait for the new session. A copy in direct mode that can append has recovered too.
		afterOutage := c.AfterOutage || g.State.ClusterId == core.DirectCluster
		if afterOutage {
			g.ownServedShards(old)
		}
		// Elect successors before the new session exists: a process that was replaced had trouble.
		// And start no formation in between, although the member briefly has no session.
		g.endWithoutElection(old, core.EventExpired, core.ReasonReplaced)
		if afterOutage {
			kept = tables.Without(g.toFill, func(sc *scope) bool { return !g.IsPooled(sc) })
			g.toFill = tables.Without(g.toFill, g.IsPooled)
		}
		g.fillVacancies()
	}
	g.clearDeath(c.MemberId)
	s.Barred = g.SessionBarred(s)
	g.State.NextSession++
	g.State.LongestTtlNs = max(g.State.LongestTtlNs, s.TtlNs)
	g.addSession(s)
	g.trackCordonedProcess(s)
	g.markSessionChanged(s)
	g.resetView(s)
	if replaced {
		g.startFormation()
	}
	for _, spec := range undeclared {
		g.declareScope(spec)
	}
	g.makeNamedScopesPermanent(c.Stands...)
	g.beginBackOffs(s, c.Rests)
	g.toFill = append(g.toFill, kept...)
	g.electAfterCandidacies(s, s.Stands...)
	result.Session = uint64(s.ID())
	return nil
}

// closeSession ends a session whose member has stopped acting.
func (g *Machine) closeSession(c *logpb.CloseSession) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	g.setFailedFences(c.Failed)
	defer g.setFailedFences(nil)
	if c.Exited {
		g.endSession(s, core.EventExpired, core.ReasonExited)
		return nil
	}
	if c.Lapsed {
		g.endSession(s, core.EventExpired, core.ReasonLapsed)
		return nil
	}
	g.endSession(s, core.EventSteppedDown, core.ReasonSessionEnded)
	return nil
}

func (g *Machine) liveSession(id uint64) (*session, *core.Error) {
	if s := g.Sessions[core.SessionID(id)]; s != nil {
		return s, nil
	}
	if id == 0 || id >= g.State.NextSession {
		return nil, core.Refuse(core.CodeNotFound, "session %d was never opened", id)
	}
	return nil, core.Refuse(core.CodeSessionEnded, "session %d has ended; open a new one", id)
}

// endSession ends a session and elects successors for the scopes it led, in the same entry.
func (g *Machine) endSession(s *session, kind core.EventKind, reason string) {
	g.endWithoutElection(s, kind, reason)
	g.startFormation()
	ballot := g.NewBallot()
	if reason == core.ReasonExpired {
		ballot.Avoided = g.PossibleRestarts(s, g.Entry.WallNs)
	}
	g.fillVacanciesWith(&ballot)
	g.examined += ballot.Examined
}

// endWithoutElection ends a session and its leaderships, without electing successors.
func (g *Machine) endWithoutElection(s *session, kind core.EventKind, reason string) {
	if g.Follows(rule.BackOffsEndWithSession) {
		g.endBackOffs(s)
	}
	g.removeSession(s)
	g.passFailuresToRestart(s, reason)
	g.trackCordonedProcess(s)
	if !s.Barred {
		g.removeCandidacies(s, s.Stands...)
	}
	g.markSessionChanged(s)
	g.endLeaderships(s, kind, reason)
	for _, id := range core.SortedKeys(s.Preparing) {
		g.tryNextSuccessor(s.Preparing[id])
	}
}

// addSession adds the session with the highest id to the state and to the indexes.
func (g *Machine) addSession(s *session) {
	g.State.Sessions = append(g.State.Sessions, s.Session)
	g.Sessions[s.ID()] = s
	g.SessionBytes += tables.SessionSize(s.Session)
	g.countNamed(1, s.Stands...)
	if s.Prepares {
		g.Preparers++
	}
	g.WithCapacity += min(s.Capacity, 1)
	g.AddOwner(s)
	g.IndexSelectors(s)
	g.SessionsByTTL[s.TtlNs]++
	g.ShortestTTLNs = min(g.ShortestTTLNs, s.TtlNs)
	g.SessionsByMember[s.MemberId] = append(slices.Clone(g.SessionsByMember[s.MemberId]), s.ID())
}

func (g *Machine) removeSession(s *session) {
	at := tables.FindSession(g.State.Sessions, s.Id)
	g.State.Sessions = slices.Delete(g.State.Sessions, at, at+1)
	delete(g.Sessions, s.ID())
	g.SessionBytes -= tables.SessionSize(s.Session)
	g.countNamed(-1, s.Stands...)
	if s.Prepares {
		g.Preparers--
	}
	g.WithCapacity -= min(s.Capacity, 1)
	g.RemoveOwner(s)
	g.Reporters -= min(len(s.ReportingSelectors), 1)
	if g.SessionsByTTL[s.TtlNs]--; g.SessionsByTTL[s.TtlNs] == 0 {
		delete(g.SessionsByTTL, s.TtlNs)
		if s.TtlNs == g.ShortestTTLNs {
			g.ShortestTTLNs = append(slices.Sorted(maps.Keys(g.SessionsByTTL)), int64(core.MaxTTL))[0]
		}
	}
	ids := slices.DeleteFunc(slices.Clone(g.SessionsByMember[s.MemberId]), func(id core.SessionID) bool { return id == s.ID() })
	if g.SessionsByMember[s.MemberId] = ids; len(ids) == 0 {
		delete(g.SessionsByMember, s.MemberId)
	}
}

// checkSessionBytes refuses what would exceed the limit for all sessions together.
func (g *Machine) checkSessionBytes(more int) *core.Error {
	if limit := g.sessionBytesLimit(); more > 0 && g.SessionBytes+more > limit {
		return core.OverLimit("stands", "the labels and selectors of all sessions would have more than %d bytes; select by kind or label instead of by id, or wait until a session ends", limit)
	}
	return nil
}

// sessionBytesLimit is how many bytes all sessions may hold after the current command.
func (g *Machine) sessionBytesLimit() int {
	if g.Command.Quota != nil {
		return memberSessionBytes
	}
	return core.MaxSessionBytes
}

// checkSessionQuota refuses an additional session that exceeds the quota of the current command, or
// would use the nodes' reserve.
func (g *Machine) checkSessionQuota(member string) *core.Error {
	q := g.Command.Quota
	if q == nil {
		return nil
	}
	if live, limit := len(g.SessionsByMember[member]), int(min(cmp.Or(q.Sessions, core.DefaultSessionsPerMember), core.MaxSessions)); live >= limit {
		return core.OverLimit("memberId", "member %s has %d live sessions, and at most %d are allowed; close one, name it in replaces, wait until one has expired, or raise limits.sessionsPerMember", member, live, limit)
	}
	if limit := g.MaxSessions - g.MaxSessions/nodeSessionShare; len(g.Sessions) >= limit {
		return core.OverLimit("sessions", "the registry has reached its limit of %d live sessions for members; wait until one ends", limit)
	}
	return nil
}

// restartStability records that a session is new, or has just responded again. Call EditSession first.
func (g *Machine) restartStability(s *session) {
	if g.Follows(rule.StableSessions) {
		s.ResponsiveSinceNs = g.Entry.WallNs
	}
}

// keeperDecision applies a registrar's decision about an unresponsive session.
//
// Its position in the log decides whether it takes effect: its term must be that of the log entry,
// its number must be above the last one applied, and no renewal in the log may have overtaken it.
// The check must not depend on anything else, such as who committed the entry, because that may
// differ between replicas.
func (g *Machine) keeperDecision(k *logpb.KeeperDecision, term uint64) *core.Result {
	stale := k.Term != term
	repeated := k.Term < g.State.KeeperTerm || (k.Term == g.State.KeeperTerm && k.Number <= g.State.KeeperNumber)
	s := g.Sessions[core.SessionID(k.Session)]
	overtaken := s != nil && s.Renewals != k.Renewals
	void := stale || repeated || overtaken
	g.outcome.Keeper = append(g.outcome.Keeper, KeeperApplied{Decision: k, Void: void})
	if void {
		return &core.Result{Revision: g.State.Revision}
	}
	if k.Term > g.State.KeeperTerm || k.Number > g.State.KeeperNumber {
		g.State.KeeperTerm, g.State.KeeperNumber = k.Term, k.Number
	}
	if s != nil {
		g.applyKeeperDecision(s, k)
	}
	return &core.Result{Revision: g.State.Revision}
}

func (g *Machine) applyKeeperDecision(s *session, k *logpb.KeeperDecision) {
	g.EditSession(s)
	g.reportPolicy().candidatesChanged()
	switch k.Kind {
	case logpb.KeeperDecision_KIND_NOTE:
		s.Noted, s.NotedAgeNs, s.NotedAt = true, k.AgeNs, g.State.Revision
		g.outcome.Notes = append(g.outcome.Notes, s.ID())
		g.outcome.Sessions = append(g.outcome.Sessions, s.ID())
		g.failOverFast(s)
	case logpb.KeeperDecision_KIND_CANCEL:
		if s.Noted {
			g.restartStability(s)
			g.retryAfterResponse()
		}
		s.Noted, s.NotedAgeNs, s.NotedAt, s.SuspendedAt = false, 0, 0, 0
		g.outcome.Sessions = append(g.outcome.Sessions, s.ID())
	case logpb.KeeperDecision_KIND_EXPIRE:
		g.endSession(s, core.EventExpired, core.ReasonExpired)
	}
}

// failOverFast takes the scopes with FAST failover from a session that is marked unresponsive, if they have another
// candidate. The old leader may still act; only the fence keeps its effects out.
func (g *Machine) failOverFast(s *session) {
	taken := false
	ballot := g.NewBallot() // only s loses scopes, and it ranks last anyway
	for _, id := range core.SortedKeysWhere(s.Leads, func(sc *scope) bool { return sc.Failover == logpb.ScopeSpec_FAILOVER_FAST }) {
		sc := s.Leads[id]
		if sc.Retiring() || g.State.Forming || g.mustNotDisturb(sc) || g.defersToBatch(sc, &g.electedShards) { // the keeper marks the session again later
			continue
		}
		if chosen := ballot.Choose(sc); chosen.Winner != nil && !chosen.Winner.Noted {
			g.vacate(sc, core.EventExpired, core.ReasonSuspected)
			g.elect(sc, chosen)
			taken = true
		}
	}
	if taken {
		g.resetView(s)
	}
}
