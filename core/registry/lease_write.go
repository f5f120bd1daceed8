package registry

import (
	"bytes"
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	// MaxLeaseObject is the size limit of the stored JSON of one Kubernetes Lease, in bytes.
	MaxLeaseObject = 64 << 10
	// leaseEntryBytes is more than a holder or a candidate takes in a Lease beside its names.
	leaseEntryBytes = 32
)

func validateWriteLease(c *logpb.WriteLease) error {
	if err := core.ParseScopeID(c.Scope); err != nil {
		return err
	}
	switch {
	case !isLeaseID(c.Scope):
		return core.Invalid("scope", "%q is not of the form lease/NAMESPACE/NAME", c.Scope)
	case len(c.Object) > MaxLeaseObject:
		return core.OverLimit("metadata", "the Lease takes %d bytes as JSON, and the limit is %d; shorten its annotations", len(c.Object), MaxLeaseObject)
	}
	switch c.Action {
	case logpb.WriteLease_ACTION_TAKE:
		if c.Identity == "" {
			return core.Invalid("identity", "empty; name the holder")
		}
		return ValidateOpen(sessionFor(c))
	case logpb.WriteLease_ACTION_WAIT:
		return core.CheckMemberID("memberId", c.MemberId)
	case logpb.WriteLease_ACTION_STORE, logpb.WriteLease_ACTION_RENEW, logpb.WriteLease_ACTION_RELEASE, logpb.WriteLease_ACTION_DELETE:
		return nil
	default:
		return core.Invalid("action", "unknown action %d", c.Action)
	}
}

// sessionFor describes the session of an elector. It campaigns for nothing, so it is never elected a second time.
func sessionFor(c *logpb.WriteLease) *logpb.OpenSession {
	return &logpb.OpenSession{MemberId: c.MemberId, Labels: map[string]string{leaseIdentityLabel: c.Identity}, Weight: 1, TtlNs: c.TtlNs}
}

// writeLease executes a write through the Lease API.
func (g *Registry) writeLease(c *logpb.WriteLease, result *core.Result) *core.Error {
	sc := g.scopes[c.Scope]
	if !isLeaseID(c.Scope) || sc == nil && c.Version == 0 && c.Action != logpb.WriteLease_ACTION_STORE && c.Action != logpb.WriteLease_ACTION_TAKE {
		return core.Refuse(core.CodeNotFound, "scope %q has no Lease", c.Scope)
	}
	if c.Action == logpb.WriteLease_ACTION_WAIT && sc != nil {
		return g.addCandidate(sc, c.MemberId)
	}
	if g.Lease(c.Scope).GetVersion() != c.Version {
		return leaseChanged()
	}
	if err := g.checkLeaseWrite(sc, c); err != nil {
		return err
	}
	if c.Action == logpb.WriteLease_ACTION_TAKE {
		fence := g.Lease(c.Scope).GetFence()
		if err := g.openSession(sessionFor(c), result); err != nil {
			return err
		}
		if g.Lease(c.Scope).GetFence() != fence { // opening a session runs the elections that are due
			g.endSession(g.sessions[core.SessionID(result.Session)], core.EventSteppedDown, core.ReasonSessionEnded)
			return core.Refuse(core.CodeConflict, "another candidate was elected")
		}
	}
	if sc == nil {
		g.declare(&logpb.ScopeSpec{Id: c.Scope, Kind: leaseKind})
		sc = g.scopes[c.Scope]
	}
	g.makePermanent(sc)
	g.applyLeaseWrite(sc, c, g.sessions[core.SessionID(result.Session)])
	g.fillVacancies()
	g.publishLeases()
	if result.LeaseVersion = g.LeaseVersion(); g.scopes[c.Scope] == sc {
		result.LeaseVersion, result.Session, result.Fence = sc.Lease.Version, sc.Leader, sc.Lease.Fence
	}
	return nil
}

// leaseChanged refuses a write that was planned for an earlier state of the Lease.
func leaseChanged() *core.Error {
	return &core.Error{Code: core.CodeConflict, Field: "version", Message: "the Lease has changed; read it again"}
}

// checkLeaseWrite refuses a write that the leadership or a limit does not allow. sc is nil for a new Lease.
func (g *Registry) checkLeaseWrite(sc *scope, c *logpb.WriteLease) *core.Error {
	l := g.Lease(c.Scope)
	more, owner := len(c.Object)-len(l.GetObject()), g.command.Quota.GetMemberId()
	if sc != nil {
		owner = sc.DeclaredBy
	} else if err := g.admitScopes([]*logpb.ScopeSpec{{Id: c.Scope, Kind: leaseKind}}, g.mostScopes); err != nil {
		return err
	}
	held, takes := l.GetHolder() != nil, c.Action == logpb.WriteLease_ACTION_TAKE
	switch {
	case c.Action == logpb.WriteLease_ACTION_STORE:
	case held && (!l.Elector || takes && (l.Holder.MemberId != c.MemberId || l.Holder.Identity != c.Identity || c.TtlNs < l.TtlNs)):
		return core.Refuse(core.CodeConflict, "the Lease is held by %q", l.Holder.Identity)
	case c.Action == logpb.WriteLease_ACTION_DELETE:
		return nil
	case !held && !takes && g.follows(leaseWritesRenew): // an expiry does not change the version
		return leaseChanged()
	case !held && !takes:
		return core.Refuse(core.CodeConflict, "the Lease has no holder")
	case c.Action == logpb.WriteLease_ACTION_RELEASE:
	case held && sc.Ask != nil && sc.Ask.Preparing == 0:
		// An elector cannot be asked to hand over, but it stops when its renewals fail.
		return core.Refuse(core.CodeConflict, "the Lease is not renewed because a handover was requested (%s)", sc.Ask.Reason)
	case takes:
		if err := g.mayTakeLease(l, c); err != nil {
			return err
		}
		more += 2 * (len(c.MemberId) + len(c.Identity) + leaseEntryBytes)
	}
	return g.mayGrow(owner, more)
}

func (g *Registry) mayTakeLease(l *logpb.Lease, c *logpb.WriteLease) *core.Error {
	switch {
	case g.state.WaitNs > 0:
		return core.Refuse(core.CodeConflict, "elections wait until the leases from before a restore or a fence jump have expired; try again later")
	case g.barred(c.MemberId):
		return core.Refuse(core.CodeConflict, "member %q is cordoned or reported as down, so it cannot take a Lease", c.MemberId)
	}
	return g.checkReservation(l, c)
}

// mayGrow refuses more bytes for a scope if they exceed the quota of the member that declared it, or the total.
func (g *Registry) mayGrow(owner string, more int) *core.Error {
	q, total := g.command.Quota, core.MaxScopeBytes
	if q != nil {
		total = memberScopeBytes
	}
	scopes := int(min(cmp.Or(q.GetScopes(), core.DefaultScopesPerMember), core.MaxScopes))
	own := max(scopes*(core.MaxScopeBytes/core.MaxScopes), minScopeQuotaBytes)
	switch {
	case more <= 0:
	case q != nil && owner != "" && g.declared[owner].bytes+more > own:
		return core.OverLimit("metadata", "the scopes and Leases that member %q created would exceed %d bytes; delete some, or raise limits.scopesPerMember", owner, own)
	case g.scopeBytes+more > total:
		return core.OverLimit("metadata", "all scopes and Leases together would exceed %d bytes; delete some", total)
	}
	return nil
}

// applyLeaseWrite carries out a checked write. taker is the new session of a write that takes the Lease.
func (g *Registry) applyLeaseWrite(sc *scope, c *logpb.WriteLease, taker *session) {
	deletes := c.Action == logpb.WriteLease_ACTION_DELETE
	if !deletes && !bytes.Equal(c.Object, sc.Lease.Object) {
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { l.Object, l.Candidates = c.Object, g.liveCandidates(sc) })
	}
	if sc.leader != nil && (deletes || taker != nil || c.Action == logpb.WriteLease_ACTION_RELEASE) {
		g.end(sc.leader, core.EventSteppedDown, core.ReasonSessionEnded) // it removes a scope that is being retired
		g.startFormation()
	}
	switch {
	case g.scopes[c.Scope] != sc:
	case deletes:
		g.remove(sc)
	case taker != nil:
		g.wake(sc)
		g.elect(sc, choice{winner: taker, basis: core.BasisLeaseTaken}) // a formation only balances scopes among candidates, so it need not be over
		g.renewByWrite(taker)
	case c.Action == logpb.WriteLease_ACTION_RENEW:
		g.renewByWrite(sc.leader)
	}
}

// LeaseWritesRenew reports whether a write that takes or renews a Kubernetes Lease also renews the holder's session.
// Until then, the session needs a keepalive.
func (g *Registry) LeaseWritesRenew() bool { return g.follows(leaseWritesRenew) }

// renewByWrite gives a session a new TTL from this entry on. The holder can read the write even if it never gets the
// reply, so the renewal must not depend on any later message. It voids the decisions about the session that are still on
// their way into the log.
func (g *Registry) renewByWrite(s *session) {
	if !g.follows(leaseWritesRenew) {
		return
	}
	g.editSession(s)
	s.Renewals++
	if s.Noted {
		g.respondsAgain()
	}
	s.Noted, s.NotedAgeNs, s.NotedAt = false, 0, 0
	g.touch(s)
}
