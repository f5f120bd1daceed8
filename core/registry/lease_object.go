package registry

import (
	"slices"
	"sort"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Under protocol 4, every scope with an id of the form lease/NAMESPACE/NAME has a Kubernetes Lease. A Lease
// message is replaced and never modified, so snapshots, watches and callers share it.

const (
	// leaseKind is the kind of the scopes that the Lease API declares, and the first segment of their ids.
	leaseKind = "lease"
	// leaseIdentityLabel is the session label that holds an elector's name for itself.
	leaseIdentityLabel = "holderIdentity"

	maxLeaseChanges     = 16_384   // kept for watches
	maxLeaseChangeBytes = 16 << 20 // of these changes
)

// LeaseChange is one change of a Kubernetes Lease. Its messages must not be modified.
type LeaseChange struct {
	Scope   string
	Version uint64
	// Before is nil if the Lease was created, and After is nil if it was deleted.
	Before, After *logpb.Lease
}

func (c LeaseChange) size() int { return len(c.Before.GetObject()) + len(c.After.GetObject()) }

// leaseChanges holds the latest changes. They are not part of a snapshot: after a restore, watches start over.
type leaseChanges struct {
	kept  []LeaseChange
	floor uint64 // the version before the oldest kept change
	bytes int
	// pending holds the scopes whose Leases the current command has changed, with their earlier state.
	pending []pendingLease
	marked  map[*scope]bool
}

type pendingLease struct {
	scope  *scope
	before *logpb.Lease
}

func isLeaseID(id string) bool {
	return strings.HasPrefix(id, leaseKind+"/") && strings.Count(id, "/") == 2
}

// isLeaseObject reports whether the scope was declared for the Lease API or written through it. Such a scope
// exists until it is deleted or retired.
func (s *scope) isLeaseObject() bool {
	return s.Lease != nil && !s.OnDemand && (s.Spec.Kind == leaseKind || len(s.Lease.Object) > 0)
}

// Lease returns the Kubernetes Lease of a scope, or nil if there is none. It must not be modified.
func (g *Registry) Lease(scope string) *logpb.Lease {
	if sc := g.scopes[scope]; sc != nil {
		return sc.Lease
	}
	return nil
}

// Leases returns the Kubernetes Leases of the scopes whose ids begin with prefix, by scope id. They must not be
// modified.
func (g *Registry) Leases(prefix string) map[string]*logpb.Lease {
	all := map[string]*logpb.Lease{}
	for _, sc := range g.state.Scopes {
		if sc.Lease != nil && strings.HasPrefix(sc.Spec.Id, prefix) {
			all[sc.Spec.Id] = sc.Lease
		}
	}
	return all
}

// LeaseVersion returns the version of the latest change of any Kubernetes Lease. It is at least 1.
func (g *Registry) LeaseVersion() uint64 { return max(g.state.LeaseVersion, g.state.JumpedTo, 1) }

// LeaseChanges returns up to limit changes after a version, oldest first. ok is false if some of them are no longer
// kept.
func (g *Registry) LeaseChanges(after uint64, limit int) (changes []LeaseChange, ok bool) {
	kept := g.leases.kept
	if len(kept) == 0 {
		return nil, after >= g.LeaseVersion()
	}
	if after < max(g.leases.floor, g.state.JumpedTo) {
		return nil, false
	}
	kept = kept[sort.Search(len(kept), func(i int) bool { return kept[i].Version > after }):]
	return slices.Clone(kept[:min(limit, len(kept))]), true
}

// editLease replaces the Lease of a scope by a changed copy, under the same version.
func (g *Registry) editLease(sc *scope, change func(*logpb.Lease)) {
	l := &logpb.Lease{}
	if sc.Lease != nil {
		l = shallowClone(sc.Lease)
	}
	change(l)
	g.account(sc, -1)
	g.edit(sc)
	sc.Lease = l
	g.account(sc, 1)
	g.demand.update(sc)
}

// markLease gives the Lease of a scope a new version at the end of the command. Call it before the change.
func (g *Registry) markLease(sc *scope) {
	if g.leases.marked == nil {
		g.leases.marked = map[*scope]bool{}
	}
	if !g.leases.marked[sc] {
		g.leases.marked[sc] = true
		g.leases.pending = append(g.leases.pending, pendingLease{sc, sc.Lease})
	}
}

// publishLeases numbers the changes of the current command, so that a watch sees one for each Lease.
func (g *Registry) publishLeases() {
	log := &g.leases
	for _, p := range log.pending {
		if len(log.kept) == 0 {
			log.floor = g.LeaseVersion()
		}
		g.state.LeaseVersion = g.LeaseVersion() + 1
		change := LeaseChange{Scope: p.scope.Spec.Id, Version: g.state.LeaseVersion, Before: p.before}
		if g.scopes[change.Scope] == p.scope {
			g.editLease(p.scope, func(l *logpb.Lease) { l.Version = change.Version })
			change.After = p.scope.Lease
		}
		log.kept, log.bytes = append(log.kept, change), log.bytes+change.size()
		for len(log.kept) > maxLeaseChanges || log.bytes > maxLeaseChangeBytes {
			log.floor, log.bytes = log.kept[0].Version, log.bytes-log.kept[0].size()
			log.kept[0] = LeaseChange{}
			log.kept = log.kept[1:]
		}
	}
	log.pending, log.marked = nil, nil
}

// followLease updates the Lease of a scope after an event. s is the session that the event concerns.
func (g *Registry) followLease(kind core.EventKind, sc *scope, s *session) {
	if !g.follows(leaseObjects) || !isLeaseID(sc.Spec.Id) {
		return
	}
	switch {
	case kind == core.EventScopeDeclared:
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { l.SinceWallNs, l.Holders = g.entry.WallNs, g.holdersOfDeleted(sc.Spec.Id) })
	case kind == core.EventScopeRetired:
		g.markLease(sc)
		g.rememberDeleted(sc)
	case kind == core.EventElected:
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) { setHolder(l, sc, s) })
	case kind.EndsLeadership():
		// Electors time a Lease from its last change, so an expiry must not be one. Only a holder that has written the
		// Lease is shown as it was written.
		if s.Renewals == 0 || g.command.GetKeeper().GetKind() != logpb.KeeperDecision_KIND_EXPIRE {
			g.markLease(sc)
		}
		g.editLease(sc, func(l *logpb.Lease) {
			if l.Elector && g.follows(leaseWritesRenew) {
				l.FormerFence = l.Fence
			}
			l.Reservation, l.Expired = g.reservation(sc), kind != core.EventSteppedDown
			l.Holder, l.Fence, l.TtlNs, l.Elector, l.SinceWallNs = nil, 0, 0, false, g.entry.WallNs
		})
	}
}

// adoptLeases gives a Lease to the scopes that were declared before protocol 4.
func (g *Registry) adoptLeases() {
	for _, id := range core.SortedKeysWhere(g.scopes, func(sc *scope) bool { return sc.Lease == nil && isLeaseID(sc.Spec.Id) }) {
		sc := g.scopes[id]
		g.markLease(sc)
		g.editLease(sc, func(l *logpb.Lease) {
			l.SinceWallNs = sc.VacantSinceNs
			if sc.Term > 1 || sc.Term == 1 && sc.leader == nil {
				l.Holders = unknownHolders()
			}
			if sc.leader != nil {
				setHolder(l, sc, sc.leader)
			}
		})
	}
}

// leaseBytes is what the Lease of a scope counts towards the limits on bytes.
func (s *scope) leaseBytes() int {
	if s.Lease == nil {
		return 0
	}
	return proto.Size(s.Lease)
}
