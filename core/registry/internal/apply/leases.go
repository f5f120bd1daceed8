package apply

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file applies writes to Kubernetes Lease objects, and keeps each Lease in step with the leadership of its scope.

// leaseEntryBytes is an upper bound on the size of a holder or a candidate in a Lease, without its names.
const leaseEntryBytes = 32

// writeLease executes a write through the Lease API.
func (g *Machine) writeLease(c *logpb.WriteLease, result *core.Result) *core.Error {
	sc := g.Scopes[c.Scope]
	if !tables.IsLeaseID(c.Scope) || sc == nil && c.Version == 0 && c.Action != logpb.WriteLease_ACTION_STORE && c.Action != logpb.WriteLease_ACTION_TAKE {
		return core.Refuse(core.CodeNotFound, "scope %q has no Lease", c.Scope)
	}
	if c.Action == logpb.WriteLease_ACTION_WAIT && sc != nil {
		return g.addLeaseCandidate(sc, c.MemberId)
	}
	if g.Lease(c.Scope).GetVersion() != c.Version {
		return leaseChanged()
	}
	if err := g.checkLeaseWrite(sc, c); err != nil {
		return err
	}
	if c.Action == logpb.WriteLease_ACTION_TAKE {
		fence := g.Lease(c.Scope).GetFence()
		if err := g.openSession(tables.ElectorSession(c), result); err != nil {
			return err
		}
		if g.Lease(c.Scope).GetFence() != fence { // opening a session runs the elections that are due
			g.endSession(g.Sessions[core.SessionID(result.Session)], core.EventSteppedDown, core.ReasonSessionEnded)
			return core.Refuse(core.CodeConflict, "another candidate was elected")
		}
	}
	if sc == nil {
		g.declareScope(&logpb.ScopeSpec{Id: c.Scope, Kind: tables.LeaseKind})
		sc = g.Scopes[c.Scope]
	}
	g.makePermanent(sc)
	g.applyLeaseWrite(sc, c, g.Sessions[core.SessionID(result.Session)])
	g.fillVacancies()
	g.publishLeases()
	if result.LeaseVersion = g.LeaseVersion(); g.Scopes[c.Scope] == sc {
		result.LeaseVersion, result.Session, result.Fence = sc.Lease.Version, sc.Leader, sc.Lease.Fence
	}
	return nil
}

// leaseChanged refuses a write that was planned for an earlier state of the Lease.
func leaseChanged() *core.Error {
	return &core.Error{Code: core.CodeConflict, Field: "version", Message: "the Lease has changed; read it again"}
}

// checkLeaseWrite refuses a write that the leadership or a limit does not allow. sc is nil for a new Lease.
func (g *Machine) checkLeaseWrite(sc *scope, c *logpb.WriteLease) *core.Error {
	l := g.Lease(c.Scope)
	more, owner := len(c.Object)-len(l.GetObject()), g.Command.Quota.GetMemberId()
	if sc != nil {
		owner = sc.DeclaredBy
	} else if err := g.admitScopes([]*logpb.ScopeSpec{{Id: c.Scope, Kind: tables.LeaseKind}}, g.MaxScopes); err != nil {
		return err
	}
	held, takes := l.GetHolder() != nil, c.Action == logpb.WriteLease_ACTION_TAKE
	switch {
	case c.Action == logpb.WriteLease_ACTION_STORE:
	case held && (!l.Elector || takes && (l.Holder.MemberId != c.MemberId || l.Holder.Identity != c.Identity || c.TtlNs < l.TtlNs)):
		return core.Refuse(core.CodeConflict, "the Lease is held by %q", l.Holder.Identity)
	case c.Action == logpb.WriteLease_ACTION_DELETE:
		return nil
	case !held && !takes && g.Follows(rule.LeaseWritesRenew): // an expiry does not change the version
		return leaseChanged()
	case !held && !takes:
		return core.Refuse(core.CodeConflict, "the Lease has no holder")
	case c.Action == logpb.WriteLease_ACTION_RELEASE:
	case held && sc.Ask != nil && sc.Ask.Preparing == 0:
		// An elector cannot be asked to hand over, but it stops when its renewals fail.
		return core.Refuse(core.CodeConflict, "the Lease is not renewed because a handover was requested (%s)", sc.Ask.Reason)
	case takes:
		if err := g.checkTakeLease(l, c); err != nil {
			return err
		}
		more += 2 * (len(c.MemberId) + len(c.Identity) + leaseEntryBytes)
	}
	return g.checkScopeGrowth(owner, more)
}

func (g *Machine) checkTakeLease(l *logpb.Lease, c *logpb.WriteLease) *core.Error {
	switch {
	case g.State.WaitNs > 0:
		return core.Refuse(core.CodeConflict, "elections wait until the leases from before a restore or a fence jump have expired; try again later")
	case g.MemberBarred(c.MemberId):
		return core.Refuse(core.CodeConflict, "member %q is cordoned or reported as down, so it cannot take a Lease", c.MemberId)
	}
	return g.checkReservation(l, c)
}

// checkScopeGrowth refuses more bytes for a scope if they exceed the quota of the member that declared it, or the total.
func (g *Machine) checkScopeGrowth(owner string, more int) *core.Error {
	q, total := g.Command.Quota, core.MaxScopeBytes
	if q != nil {
		total = tables.MemberScopeBytes
	}
	scopes := int(min(cmp.Or(q.GetScopes(), core.DefaultScopesPerMember), core.MaxScopes))
	own := max(scopes*(core.MaxScopeBytes/core.MaxScopes), tables.MinScopeQuotaBytes)
	switch {
	case more <= 0:
	case q != nil && owner != "" && g.UsageByMember[owner].Bytes+more > own:
		return core.OverLimit("metadata", "the scopes and Leases that member %q created would exceed %d bytes; delete some, or raise limits.scopesPerMember", owner, own)
	case g.ScopeBytes+more > total:
		return core.OverLimit("metadata", "all scopes and Leases together would exceed %d bytes; delete some", total)
	}
	return nil
}

// applyLeaseWrite carries out a checked write. newHolder is the new session of a write that takes the Lease.
func (g *Machine) applyLeaseWrite(sc *scope, c *logpb.WriteLease, newHolder *session) {
	deletes := c.Action == logpb.WriteLease_ACTION_DELETE
	if !deletes && !bytes.Equal(c.Object, sc.Lease.Object) {
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { l.Object, l.Candidates = c.Object, g.liveLeaseCandidates(sc) })
	}
	if sc.LeaderSession != nil && (deletes || newHolder != nil || c.Action == logpb.WriteLease_ACTION_RELEASE) {
		g.endWithoutElection(sc.LeaderSession, core.EventSteppedDown, core.ReasonSessionEnded) // it removes a scope that is being retired
		g.startFormation()
	}
	switch {
	case g.Scopes[c.Scope] != sc:
	case deletes:
		g.retireScope(sc)
	case newHolder != nil:
		g.restartVacancy(sc)
		g.elect(sc, election.Choice{Winner: newHolder, Basis: core.BasisLeaseTaken}) // a formation only balances scopes among candidates, so it need not be over
		g.renewByWrite(newHolder)
	case c.Action == logpb.WriteLease_ACTION_RENEW:
		g.renewByWrite(sc.LeaderSession)
	}
}

// renewByWrite gives a session a new TTL from this entry on. The holder can read the write even if it never gets the
// reply, so the renewal must not depend on any later message. It voids the decisions about the session that are still on
// their way into the log.
func (g *Machine) renewByWrite(s *session) {
	if !g.Follows(rule.LeaseWritesRenew) {
		return
	}
	g.EditSession(s)
	s.Renewals++
	if s.Noted {
		g.retryAfterResponse()
	}
	s.Noted, s.NotedAgeNs, s.NotedAt = false, 0, 0
	g.markSessionChanged(s)
}

// editLease replaces the Lease of a scope by a changed copy, under the same version.
func (g *Machine) editLease(sc *scope, change func(*logpb.Lease)) {
	l := &logpb.Lease{}
	if sc.Lease != nil {
		l = tables.ShallowClone(sc.Lease)
	}
	change(l)
	g.CountScopeBytes(sc, -1)
	g.EditScope(sc)
	sc.Lease = l
	g.CountScopeBytes(sc, 1)
	g.Demand.Update(sc)
}

// markLease gives the Lease of a scope a new version at the end of the command. Call it before the change.
func (g *Machine) markLease(sc *scope) {
	if g.LeaseLog.Marked == nil {
		g.LeaseLog.Marked = map[*scope]bool{}
	}
	if !g.LeaseLog.Marked[sc] {
		g.LeaseLog.Marked[sc] = true
		g.LeaseLog.Pending = append(g.LeaseLog.Pending, tables.PendingLease{Scope: sc, Before: sc.Lease})
	}
}

// publishLeases numbers the changes of the current command, so that a watch sees one for each Lease.
func (g *Machine) publishLeases() {
	log := &g.LeaseLog
	for _, p := range log.Pending {
		if len(log.Kept) == 0 {
			log.Floor = g.LeaseVersion()
		}
		g.State.LeaseVersion = g.LeaseVersion() + 1
		change := tables.LeaseChange{Scope: p.Scope.Spec.Id, Version: g.State.LeaseVersion, Before: p.Before}
		if g.Scopes[change.Scope] == p.Scope {
			g.editLease(p.Scope, func(l *logpb.Lease) { l.Version = change.Version })
			change.After = p.Scope.Lease
		}
		log.Kept, log.Bytes = append(log.Kept, change), log.Bytes+change.Size()
		for len(log.Kept) > tables.MaxLeaseChanges || log.Bytes > tables.MaxLeaseChangeBytes {
			log.Floor, log.Bytes = log.Kept[0].Version, log.Bytes-log.Kept[0].Size()
			log.Kept[0] = tables.LeaseChange{}
			log.Kept = log.Kept[1:]
		}
	}
	log.Pending, log.Marked = nil, nil
}

// followLease updates the Lease of a scope after an event. s is the session that the event concerns.
func (g *Machine) followLease(kind core.EventKind, sc *scope, s *session) {
	if !g.Follows(rule.LeaseObjects) || !tables.IsLeaseID(sc.Spec.Id) {
		return
	}
	switch {
	case kind == core.EventScopeDeclared:
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { l.SinceWallNs, l.Holders = g.Entry.WallNs, g.holdersOfDeleted(sc.Spec.Id) })
	case kind == core.EventScopeRetired:
		g.markLease(sc)
		g.rememberDeleted(sc)
	case kind == core.EventElected:
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { setHolder(l, sc, s) })
	case kind.EndsLeadership():
		// Electors time a Lease from its last change, so an expiry must not be one. Only a holder that has written the
		// Lease is shown as it was written.
		if s.Renewals == 0 || g.Command.GetKeeper().GetKind() != logpb.KeeperDecision_KIND_EXPIRE {
			g.markLease(sc)
		}
		g.editLease(sc, func(l *logpb.Lease) {
			if l.Elector && g.Follows(rule.LeaseWritesRenew) {
				l.FormerFence = l.Fence
			}
			l.Reservation, l.Expired = g.reservation(sc), kind != core.EventSteppedDown
			l.Holder, l.Fence, l.TtlNs, l.Elector, l.SinceWallNs = nil, 0, 0, false, g.Entry.WallNs
		})
	}
}

// adoptLeases gives a Lease to the scopes that were declared before protocol 4.
func (g *Machine) adoptLeases() {
	for _, id := range core.SortedKeysWhere(g.Scopes, func(sc *scope) bool { return sc.Lease == nil && tables.IsLeaseID(sc.Spec.Id) }) {
		sc := g.Scopes[id]
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) {
			l.SinceWallNs = sc.VacantSinceNs
			if sc.Term > 1 || sc.Term == 1 && sc.LeaderSession == nil {
				l.Holders = unknownHolders()
			}
			if sc.LeaderSession != nil {
				setHolder(l, sc, sc.LeaderSession)
			}
		})
	}
}

// Kubernetes electors have no session while they wait, and do not identify themselves when they release a Lease. So a Lease
// lists its holders, for attributing releases, and its candidates, for transfers and drains. Wall times here decide where a
// Lease goes, but never whether it is safe to take it.

const (
	maxLeaseHolders  = 8
	maxDeletedLeases = 512
)

const (
	// MaxLeaseCandidates is documented at registry.MaxLeaseCandidates.
	MaxLeaseCandidates = 32
	// LeaseCandidacy is documented at registry.LeaseCandidacy.
	LeaseCandidacy = time.Minute
)

// unknownHolders stands for any number of holders whose names are not known.
func unknownHolders() []*logpb.Lease_Holder { return []*logpb.Lease_Holder{{}} }

// setHolder records that session s leads the scope.
func setHolder(l *logpb.Lease, sc *scope, s *session) {
	identity := s.Labels[tables.LeaseIdentityLabel]
	l.Holder = &logpb.Lease_Holder{MemberId: s.MemberId, Identity: cmp.Or(identity, s.MemberId)}
	l.Fence, l.TtlNs, l.Elector, l.SinceWallNs, l.Reservation = sc.Fence, s.TtlNs, identity != "", sc.IssuedWallNs, nil
	l.Expired, l.FormerFence = false, 0
	if l.Elector {
		l.Holders = withHolder(l.Holders, l.Holder)
	}
}

// withHolder returns a copy of the list that ends with h. The oldest entries are merged if it gets too long.
func withHolder(all []*logpb.Lease_Holder, h *logpb.Lease_Holder) []*logpb.Lease_Holder {
	all = slices.DeleteFunc(slices.Clone(all), func(old *logpb.Lease_Holder) bool { return old.MemberId == h.MemberId && old.Identity == h.Identity })
	if all = append(all, h); len(all) > maxLeaseHolders {
		all[1] = &logpb.Lease_Holder{}
		all = all[1:]
	}
	return all
}

// rememberDeleted keeps the holders of a Lease that is removed.
func (g *Machine) rememberDeleted(sc *scope) {
	if holders := sc.Lease.GetHolders(); len(holders) > 0 {
		all := slices.DeleteFunc(slices.Clone(g.State.DeletedLeases), func(d *logpb.DeletedLease) bool { return d.Scope == sc.Spec.Id })
		g.State.DeletedLeases = append(all[max(0, len(all)+1-maxDeletedLeases):], &logpb.DeletedLease{Scope: sc.Spec.Id, Holders: holders})
	}
}

func (g *Machine) holdersOfDeleted(id string) []*logpb.Lease_Holder {
	for _, d := range g.State.DeletedLeases {
		if d.Scope == id {
			return d.Holders
		}
	}
	return nil
}

// addLeaseCandidate records that a member waits for the Lease of a scope.
func (g *Machine) addLeaseCandidate(sc *scope, member string) *core.Error {
	all := slices.DeleteFunc(g.liveLeaseCandidates(sc), func(c *logpb.Lease_Candidate) bool { return c.MemberId == member })
	if len(all) >= MaxLeaseCandidates {
		return core.OverLimit("candidates", "%d members already wait for scope %q", len(all), sc.Spec.Id)
	}
	if len(all) == len(sc.Lease.Candidates) {
		if err := g.checkScopeGrowth(sc.DeclaredBy, len(member)+leaseEntryBytes); err != nil {
			return err
		}
	}
	g.editLease(sc, func(l *logpb.Lease) {
		l.Candidates = append(all, &logpb.Lease_Candidate{MemberId: member, SeenWallNs: g.Entry.WallNs})
	})
	return nil
}

// liveLeaseCandidates returns a copy of the candidates, without those that have stopped waiting.
func (g *Machine) liveLeaseCandidates(sc *scope) []*logpb.Lease_Candidate {
	return slices.DeleteFunc(slices.Clone(sc.Lease.Candidates), func(c *logpb.Lease_Candidate) bool {
		return time.Duration(g.Entry.WallNs-c.SeenWallNs).Abs() > LeaseCandidacy
	})
}

// mayReceiveLease reports whether a transfer may name a member that does not campaign for the scope: one that waits
// for its Lease, or the holder, which cancels a pending transfer.
func (g *Machine) mayReceiveLease(sc *scope, member string) bool {
	return g.WaitsForLease(sc, member) || sc.Lease.GetElector() && member == sc.LeaderSession.MemberId
}

// reservation returns who may take a Lease whose leadership ends now, or nil if anybody may. Without it, the holder
// could undo a transfer by being the first to ask.
func (g *Machine) reservation(sc *scope) *logpb.Lease_Reservation {
	if !sc.Lease.GetElector() || sc.Ask.GetReason() != core.AskTransfer {
		return nil
	}
	return &logpb.Lease_Reservation{ToMember: sc.Ask.ToMember, FromIdentity: sc.Lease.Holder.Identity, UntilWallNs: g.Entry.WallNs + sc.Lease.TtlNs}
}

// checkReservation refuses an elector that a recent transfer has passed over.
func (g *Machine) checkReservation(l *logpb.Lease, c *logpb.WriteLease) *core.Error {
	r := l.GetReservation()
	switch now := g.Entry.WallNs; {
	case r == nil || now < l.SinceWallNs || now >= r.UntilWallNs:
	case r.ToMember != "" && r.ToMember != c.MemberId:
		return core.Refuse(core.CodeConflict, "the Lease is being transferred to member %q; try again later", r.ToMember)
	case r.ToMember == "" && r.FromIdentity == c.Identity:
		return core.Refuse(core.CodeConflict, "the Lease is being transferred away from %q; try again later", c.Identity)
	}
	return nil
}
