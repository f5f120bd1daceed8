package tables

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Scope is what one leader is elected for. All fields but the first are derived.
type Scope struct {
	*logpb.Scope
	CopiedAt      uint64   // revision of the entry that made the message; see EditScope
	position      int      // its index in the state's list, which is in no order
	Traits        []Trait  // from its specification; they never change
	Set           string   // the namespace of a shard; empty for other scopes
	LeaderSession *Session // nil: vacant
	// Cordoned means that nobody may be elected. If the scope has a leader, a handover has been requested.
	Cordoned bool
}

func (s *Scope) IsShard() bool { return s.Spec.Kind == core.KindShard }

func (s *Scope) Retiring() bool { return IsRetiring(s.Scope) }

// IsRetiring reports whether the pending handover of a scope is for its retirement.
func IsRetiring(s *logpb.Scope) bool { return s.Ask.GetReason() == core.AskRetire }

// EditScope must be called before a scope's message is changed. Snapshots and listings share the messages of
// scopes and sessions, so that neither blocks the replica. Only the entry that made a message may modify it,
// so EditScope replaces an older message with a copy (copy on write).
func (g *Tables) EditScope(sc *Scope) {
	if sc.CopiedAt != g.State.Revision {
		sc.Scope, sc.CopiedAt = CloneScope(sc.Scope), g.State.Revision
		g.State.Scopes[sc.position] = sc.Scope
	}
}

// CloneScope is a faster [ShallowClone] for scopes, because every election calls it.
func CloneScope(s *logpb.Scope) *logpb.Scope {
	return &logpb.Scope{
		Spec: s.Spec, Term: s.Term, Leader: s.Leader, Fence: s.Fence, IssuedWallNs: s.IssuedWallNs, ResignedBy: s.ResignedBy,
		Ask: s.Ask, VacantSinceNs: s.VacantSinceNs, Failover: s.Failover, Changed: s.Changed, Rests: s.Rests,
		DeclaredBy: s.DeclaredBy, Hold: s.Hold, OnDemand: s.OnDemand, Abandoned: s.Abandoned, Lease: s.Lease,
		Assigned: s.Assigned, FormerOwner: s.FormerOwner, Leaving: s.Leaving, ReturnsTo: s.ReturnsTo, Returned: s.Returned,
		Opening: s.Opening, OpenFailed: s.OpenFailed, WaitingSinceNs: s.WaitingSinceNs, AwaitsRetry: s.AwaitsRetry, Retries: s.Retries,
		Lock: s.Lock, UnservedSinceNs: s.UnservedSinceNs, FailedAttempts: s.FailedAttempts,
	}
}

// AddScope adds a scope to the state and to the indexes by id, set, failover mode and demand.
func (g *Tables) AddScope(sc *Scope) {
	sc.position, sc.Cordoned = len(g.State.Scopes), g.State.ScopeCordons[sc.Spec.Id] != nil
	sc.Set = SetOf(sc)
	g.CountInSet(sc, 1)
	g.State.Scopes, g.ScopeList = append(g.State.Scopes, sc.Scope), append(g.ScopeList, sc)
	g.Scopes[sc.Spec.Id] = sc
	g.TrackFast(sc)
	g.Demand.Update(sc)
}

// TrackFast updates the index of scopes with FAST failover after sc.Spec changed.
func (g *Tables) TrackFast(sc *Scope) {
	if sc.Spec.Failover == logpb.ScopeSpec_FAILOVER_FAST {
		g.FastScopes[sc.Spec.Id] = sc
	} else {
		delete(g.FastScopes, sc.Spec.Id)
	}
}

// RemoveScope undoes [Tables.AddScope]. The last scope of the list takes the free position.
func (g *Tables) RemoveScope(sc *Scope) {
	last := len(g.State.Scopes) - 1
	moved := g.State.Scopes[last]
	g.Scopes[moved.Spec.Id].position = sc.position
	g.State.Scopes[sc.position], g.State.Scopes[last] = moved, nil
	g.ScopeList[sc.position], g.ScopeList[last] = g.ScopeList[last], nil
	g.State.Scopes, g.ScopeList = g.State.Scopes[:last], g.ScopeList[:last]
	delete(g.Scopes, sc.Spec.Id)
	g.CountInSet(sc, -1)
	g.Demand.remove(sc)
	delete(g.FastScopes, sc.Spec.Id)
}

// Usage is the number and size of the scopes that one member has declared.
type Usage struct{ Scopes, Bytes int }

// sizeInBytes is what a scope counts towards the limits on bytes.
func (s *Scope) sizeInBytes() int { return SpecSize(s.Spec) + len(s.DeclaredBy) + s.leaseBytes() }

// SpecSize equals proto.Size, which is several times slower because it reads labels by reflection.
func SpecSize(spec *logpb.ScopeSpec) int {
	n := proto.Size(&logpb.ScopeSpec{Id: spec.Id, Kind: spec.Kind, PreferredMember: spec.PreferredMember, Failover: spec.Failover, Placement: spec.Placement})
	for _, key := range core.SortedKeys(spec.Labels) {
		n += 1 + protowire.SizeBytes(2+protowire.SizeBytes(len(key))+protowire.SizeBytes(len(spec.Labels[key])))
	}
	return n
}

// CountScopeBytes adds a scope to the totals (sign 1) or subtracts it (sign -1).
func (g *Tables) CountScopeBytes(sc *Scope, sign int) {
	bytes := sign * sc.sizeInBytes()
	g.ScopeBytes += bytes + sign*AssignedBytes(sc.Assigned) // no coordinator can use up the quota of the scope's owner
	if sc.Spec.Placement != nil {
		g.Placements += sign
	}
	if sc.DeclaredBy == "" {
		return
	}
	u := g.UsageByMember[sc.DeclaredBy]
	if g.UsageByMember[sc.DeclaredBy] = (Usage{u.Scopes + sign, u.Bytes + bytes}); u.Scopes+sign == 0 {
		delete(g.UsageByMember, sc.DeclaredBy)
	}
}

// UndeclaredScopes returns specifications, derived from the selectors, for the undeclared scopes that
// candidacies name and want declared.
func (g *Tables) UndeclaredScopes(candidacies ...*logpb.Stand) (scopes []*logpb.ScopeSpec) {
	for _, st := range candidacies {
		sel := st.Selector
		if !st.Declare || sel.GetId() == "" || g.Scopes[sel.GetId()] != nil {
			continue
		}
		spec := &logpb.ScopeSpec{Id: sel.Id, Kind: sel.Kind, Labels: maps.Clone(sel.Labels)}
		named := slices.ContainsFunc(scopes, func(other *logpb.ScopeSpec) bool { return other.Id == spec.Id })
		if !named && core.CompleteSpec(spec) == nil && HasTraits(spec, SelectorTraits(sel)) {
			scopes = append(scopes, spec)
		}
	}
	return scopes
}

// ElectionOrder sorts scopes by id, in place, and returns them.
func (g *Tables) ElectionOrder(scopes []*Scope) []*Scope {
	slices.SortFunc(scopes, func(a, b *Scope) int { return strings.Compare(a.Spec.Id, b.Spec.Id) })
	return scopes
}

// Token returns the token of the scope's current leader.
func (g *Tables) Token(scope string) (core.Token, bool) {
	s := g.Scopes[scope]
	if s == nil || s.LeaderSession == nil {
		return core.Token{}, false
	}
	return s.Token(), true
}

// Token returns the token of the scope's leader. The scope must have one.
func (s *Scope) Token() core.Token { return TokenOf(s.Scope, s.LeaderSession.Session) }

func TokenOf(s *logpb.Scope, leader *logpb.Session) core.Token {
	t := core.Token{
		Scope: s.Spec.Id, ScopeKind: s.Spec.Kind, LeaderID: leader.MemberId, Address: leader.Address, Session: core.SessionID(leader.Id), Term: s.Term,
		Fence: s.Fence, IssuedAtWall: s.IssuedWallNs, Labels: s.Spec.Labels, Process: leader.Process,
	}
	if s.Failover == logpb.ScopeSpec_FAILOVER_FAST {
		t.Failover = core.FailoverFast
	}
	return t
}
