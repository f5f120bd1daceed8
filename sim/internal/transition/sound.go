package transition

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// checkState checks what must hold after every entry.
func (s *Step) checkState() {
	a := s.After
	for _, sc := range a.Scopes {
		if sc.Leader == 0 {
			s.checkVacant(sc)
		} else if sc != s.Before.scope(sc.Spec.Id) || a.anyDrain() {
			s.checkLed(sc)
		}
		if sc.Leader != 0 {
			s.checkParked(sc)
		}
	}
	for _, x := range a.Sessions {
		s.sound(!s.full(a.led[x.Id]-1), "", "session %d leads more scopes than the limit", x.Id)
	}
	for member := range a.Draining {
		s.sound(a.Cordoned[member], "", "a member is drained, but not cordoned")
	}
	for member := range a.DrainWithinNs {
		s.sound(a.Draining[member], "", "the deadline of a drain has outlived the drain")
	}
	s.sound(len(a.Replies) <= cmp.Or(s.Limits.Replies, core.MaxReplies), "", "more replies are kept than the limit")
}

func (s *Step) checkVacant(sc *logpb.Scope) {
	a, id := s.After, sc.Spec.Id
	s.sound(sc.Ask == nil && sc.Hold == nil, id, "%s has no leader, but a pending handover or a hold", id)
	s.sound(!s.fillable(a, sc) || s.Outcome.Unfilled || s.fillable(s.Before, s.Before.scope(id)), id,
		"%s is vacant although a session can lead it, and the registrar is not told to continue the elections", id)
}

// fillable reports whether a scope is vacant although a session could be elected for it. A shard may wait for a responsive one.
func (s *Step) fillable(at *State, sc *logpb.Scope) bool {
	return sc != nil && sc.Leader == 0 && !at.Forming &&
		slices.ContainsFunc(at.Sessions, func(x *logpb.Session) bool {
			return at.eligible(x, sc) && s.hasRoom(at, x, sc) && (!x.Noted || !at.isShard(sc))
		})
}

func (s *Step) checkLed(sc *logpb.Scope) {
	a, id, ask := s.After, sc.Spec.Id, sc.Ask
	s.sound(sc.ReturnsTo == 0, id, "%s has a leader, but is to return to a session", id)
	s.sound(!sc.Abandoned, id, "%s has a leader, but counts as abandoned", id)
	if ask == nil {
		return
	}
	timed := a.drainWithin(a.leader(sc)) != nil
	s.sound(!timed || ask.Final || ask.WithinNs != nil, id, "the leader of %s is drained with a deadline, but its handover has none", id)
	if ask.Preparing != 0 {
		s.sound(a.session(ask.Preparing).GetPrepares() && ask.Preparing != sc.Leader && !ask.Final && ask.UntilNs != 0, id,
			"%s waits for a successor that cannot be preparing: %v", id, ask)
	} else if !ask.Final {
		s.sound((ask.WithinNs != nil) == (ask.UntilNs != 0), id, "the time limit and the deadline for %s disagree: %v", id, ask)
	}
}

// checkChanges checks that everything which the entry changed has a cause in it.
func (s *Step) checkChanges() {
	s.checkRecords()
	s.checkAudit()
	for _, sc := range s.After.Scopes {
		if had := s.Before.scope(sc.Spec.Id); !same(had, sc) {
			s.checkChanged(had, sc)
		}
	}
	for _, x := range s.Before.Sessions {
		if s.After.session(x.Id) == nil {
			s.checkEnded(x)
		}
	}
	s.checkAssignmentsKept()
	s.checkGroupsKept()
	s.checkCapacities()
	s.checkShutdowns()
	s.checkResponsiveSince()
	s.checkFormation()
	s.checkVersions()
}

func (s *Step) checkRecords() {
	for _, r := range s.Outcome.Records {
		s.sound(r.WallNs == s.WallNs, r.Scope, "record %d does not have the time of its entry", r.Seq)
		if r.Reason == core.ReasonScopeIdle && len(s.Outcome.Commands) == 1 {
			s.sound(s.Before.unwanted(s.Before.scope(r.Scope)), r.Scope, "%s was removed as idle, but is permanent, assigned, led or wanted", r.Scope)
		}
	}
	for _, sc := range s.Before.Scopes {
		if id := sc.Spec.Id; s.After.scope(id) == nil {
			s.sound(s.recorded(id, core.EventScopeRetired) > 0, id, "%s has vanished without a record", id)
		}
	}
}

// recorded counts the entry's records of one kind about a scope.
func (s *Step) recorded(scope string, kind core.EventKind) int {
	return lists.Count(s.Outcome.Records, func(r *core.Record) bool { return r.Scope == scope && core.EventKind(r.Kind) == kind })
}

// checkChanged checks a scope that the entry has declared or changed.
func (s *Step) checkChanged(had, sc *logpb.Scope) {
	id := sc.Spec.Id
	s.checkLeaseFollows(had, sc)
	s.checkLockMark(had, sc)
	if had == nil || s.recorded(id, core.EventScopeRetired) > 0 {
		return
	}
	elections := s.recorded(id, core.EventElected)
	s.sound(sc.Term == had.Term+uint64(elections), id, "the term of %s went from %d to %d in %d elections", id, had.Term, sc.Term, elections)
	s.checkOwnerKept(had, sc)
	s.checkAbsentOwnerKept(had, sc)
	s.checkWait(had, sc)
	s.sound(had.OnDemand || !sc.OnDemand, id, "%s was permanent, and is now on demand", id)
	s.sound(!retiring(had) || retiring(sc), id, "%s was being retired, and no longer is", id)
	switch {
	case elections > 0 && sc.Leader != 0:
		s.sound(sc.IssuedWallNs == s.WallNs, id, "the new leadership of %s does not begin at the time of its entry", id)
		s.checkCandidacy(sc)
	case s.After.orphaned(sc): // its request has ended with its session
	case sc.Leader != 0:
		s.sound(sc.Failover == had.Failover, id, "the failover mode of %s changed under its leader", id)
		s.checkRequestKept(had, sc)
		if len(s.Outcome.Commands) == 1 {
			s.checkLoadKept(had, sc)
			s.checkHeirsShare(had, sc)
		}
	case had.Leader != 0:
		s.sound(sc.VacantSinceNs == s.vacantSince(had, sc), id, "the vacancy of %s does not begin when its leadership ended", id)
		expired := s.recorded(id, core.EventSteppedDown) == 0
		s.sound(len(s.Outcome.Commands) > 1 || sc.Abandoned == (sc.OnDemand && (expired && !s.cutsNoWork(had) || s.serviceFailed(had))), id,
			"%s must count as abandoned if and only if it is on demand and its leader failed", id)
	}
}

// checkEnded checks a session that the entry has ended.
func (s *Step) checkEnded(x *logpb.Session) {
	s.sound(s.any(func(c *logpb.Command) bool {
		return c.GetCloseSession().GetSession() == x.Id || c.GetOpenSession().GetReplaces() == x.Id || c.GetJumpFence() != nil ||
			c.GetKeeper().GetSession() == x.Id && c.GetKeeper().Kind == logpb.KeeperDecision_KIND_EXPIRE ||
			c.GetWriteLease() != nil && len(x.Stands) == 0
	}), "", "session %d has ended without a cause", x.Id)
	for _, sc := range s.After.Scopes {
		s.sound(!slices.Contains(sc.Rests, x.Id), sc.Spec.Id, "a back-off has outlived session %d", x.Id)
	}
}

func (s *Step) checkFormation() {
	b, a := s.Before, s.After
	if len(s.Outcome.Commands) != 1 {
		return
	}
	c := s.Outcome.Commands[0]
	var takers []uint64
	if take := c.GetStand(); take.GetOnce() { // its candidacy ends within the entry
		takers = append(takers, take.Session)
	}
	enough := a.WaitNs == 0 && a.standing(takers...) >= max(int(a.FormationMembers), 1)
	switch {
	case b.Forming && !a.Forming:
		s.sound(c.GetEndFormation() != nil || enough && b.WaitNs == 0, "", "the formation has ended too early")
	case a.Forming && a.standing() > b.standing():
		s.sound(!enough || a.ClusterId == "", "", "the formation goes on although enough members campaign")
	case !a.Forming && b.standing() > 0:
		s.sound(a.standing() > 0 || a.FormationMembers <= 1, "", "the last member has left, and no new formation has begun")
	}
	if b.Forming && a.Forming && c.GetWriteLease() == nil && (takers == nil || b.delaysTakes()) {
		s.sound(!slices.ContainsFunc(s.Outcome.Records, isElection), "", "a leader was elected during a formation")
	}
}

func isElection(r *core.Record) bool { return core.EventKind(r.Kind) == core.EventElected }

// checkVersions checks the two steps of the version gate.
func (s *Step) checkVersions() {
	b, a := s.Before, s.After
	rules := b.RulesVersion
	for i, c := range s.Outcome.Commands {
		if s.Outcome.Results[i].Code == "" {
			rules = max(rules, c.GetActivateVersion().GetVersion())
		}
	}
	if a.RulesVersion != rules || a.ActiveVersion < max(b.ActiveVersion, rules) {
		s.Fail(check.VersionGateProperty, "", "revision %d changes the rules from %d to %d and the version from %d to %d; it holds %v",
			a.Revision, b.RulesVersion, a.RulesVersion, b.ActiveVersion, a.ActiveVersion, s.Outcome.Commands)
	}
	lags := func(voter uint64) bool { return a.Versions[voter] < a.ActiveVersion }
	if a.ActiveVersion > max(b.ActiveVersion, rules) && slices.ContainsFunc(a.Voters, lags) {
		s.Fail(check.VersionGateProperty, "", "revision %d raises the version to %d before all voters have announced it", a.Revision, a.ActiveVersion)
	}
}
