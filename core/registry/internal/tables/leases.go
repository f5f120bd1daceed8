package tables

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
)

// Under protocol 4, every scope with an id of the form lease/NAMESPACE/NAME has a Kubernetes Lease. A Lease
// message is replaced and never modified, so snapshots, watches and callers share it.

const (
	// LeaseKind is the kind of the scopes that the Lease API declares, and the first segment of their ids.
	LeaseKind = "lease"
	// LeaseIdentityLabel is the session label that holds an elector's name for itself.
	LeaseIdentityLabel = "holderIdentity"

	MaxLeaseChanges     = 16_384   // kept for watches
	MaxLeaseChangeBytes = 16 << 20 // of these changes
)

func IsLeaseID(id string) bool {
	return strings.HasPrefix(id, LeaseKind+"/") && strings.Count(id, "/") == 2
}

// IsLeaseObject reports whether the scope was declared for the Lease API or written through it. Such a scope
// exists until it is deleted or retired.
func (s *Scope) IsLeaseObject() bool {
	return s.Lease != nil && !s.OnDemand && (s.Spec.Kind == LeaseKind || len(s.Lease.Object) > 0)
}

// leaseBytes is what the Lease of a scope counts towards the limits on bytes.
func (s *Scope) leaseBytes() int {
	if s.Lease == nil {
		return 0
	}
	return proto.Size(s.Lease)
}

// Lease returns the Kubernetes Lease of a scope, or nil if there is none. It must not be modified.
func (g *Tables) Lease(scope string) *logpb.Lease {
	if sc := g.Scopes[scope]; sc != nil {
		return sc.Lease
	}
	return nil
}

// LeaseVersion returns the version of the latest change of any Kubernetes Lease. It is at least 1.
func (g *Tables) LeaseVersion() uint64 { return max(g.State.LeaseVersion, g.State.JumpedTo, 1) }

// ElectorSession describes the session of an elector. It campaigns for nothing, so it is never elected a second time.
func ElectorSession(c *logpb.WriteLease) *logpb.OpenSession {
	return &logpb.OpenSession{MemberId: c.MemberId, Labels: map[string]string{LeaseIdentityLabel: c.Identity}, Weight: 1, TtlNs: c.TtlNs}
}

// WaitsForLease reports whether a member other than the leader waits for the Lease of a led scope, and may take it.
// An empty member means any.
func (g *Tables) WaitsForLease(sc *Scope, member string) bool {
	return sc.Lease.GetElector() && slices.ContainsFunc(sc.Lease.Candidates, func(c *logpb.Lease_Candidate) bool {
		return (member == "" || c.MemberId == member) && c.MemberId != sc.LeaderSession.MemberId && !g.MemberBarred(c.MemberId)
	})
}

// LeaseChange is one change of a Kubernetes Lease. Its messages must not be modified.
type LeaseChange struct {
	Scope   string
	Version uint64
	// Before is nil if the Lease was created, and After is nil if it was deleted.
	Before, After *logpb.Lease
}

func (c LeaseChange) Size() int { return len(c.Before.GetObject()) + len(c.After.GetObject()) }

// leaseLog holds the latest changes. They are not part of a snapshot: after a restore, watches start over.
type leaseLog struct {
	Kept  []LeaseChange
	Floor uint64 // the version before the oldest kept change
	Bytes int
	// Pending holds the scopes whose Leases the current command has changed, with their earlier state.
	Pending []PendingLease
	Marked  map[*Scope]bool
}

// PendingLease is a scope whose Lease the current command has changed, with the Lease before that change.
type PendingLease struct {
	Scope  *Scope
	Before *logpb.Lease
}
