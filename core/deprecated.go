package core

import (
	"errors"

	"github.com/omnirelay/leadership/core/logpb"
)

// ChangeKind is the type of a [MemberChange].
//
// Deprecated: Use lease.ChangeKind, or Client.Run of the SDK.
type ChangeKind uint8

// The kinds of a [MemberChange].
//
// Deprecated: Use the constants of package lease, whose values differ.
const (
	ChangeSessionOpened ChangeKind = iota + 1
	ChangeSessionLost              // the session ended, and all its leaderships with it
	ChangeGained                   // the member became a leader
	ChangeLost                     // the member is no longer the leader
	ChangeAsked                    // the member is asked to hand over
	ChangeRefused                  // the registry refused a request permanently; Reason says why
)

// MemberChange reports a change of a member's session or leaderships.
//
// Deprecated: Use lease.MemberChange, or Client.Run of the SDK.
type MemberChange struct {
	Kind    ChangeKind
	Session SessionID
	Token   Token
	Ask     *Ask
	Reason  string
}

// Reasons for [ChangeLost].
//
// Deprecated: Use the constants of package lease.
const (
	ReasonLeaseLapsed = "lease-lapsed"
	ReasonTaken       = "no-longer-granted"
)

// Reasons of [EventSplitBrain].
//
// Deprecated: Use the constants of package registry.
const (
	SplitBrainTwoClaimants    = "two-claimants"
	SplitBrainUnknownClaimant = "unknown-claimant"
	SplitBrainLeaderGone      = "leader-gone"
)

// MaxNodeAddress is the maximum length of a node's address.
//
// Deprecated: Use [MaxAddress].
const MaxNodeAddress = MaxAddress

// JumpAhead is the minimum distance by which a jump advances the fencing counter.
//
// Deprecated: Use registry.JumpAhead.
const JumpAhead uint64 = 1 << 32

// ErrRemoved stops a node that was removed from the cluster.
//
// Deprecated: Use replica.ErrRemoved, which is the same error.
var ErrRemoved = errors.New("this node was removed from the cluster")

// NewScopeSpec returns the specification of a scope, with the kind and labels that its id implies.
//
// Deprecated: Use [CompleteSpec].
func NewScopeSpec(id string) (*logpb.ScopeSpec, error) {
	spec := &logpb.ScopeSpec{Id: id}
	if err := CompleteSpec(spec); err != nil {
		return nil, err
	}
	return spec, nil
}

// The records that make up a log in an external store.
//
// Deprecated: Use the types of the same names in package [logpb].
type (
	Lead           = logpb.Lead
	StoredEntry    = logpb.StoredEntry
	StoredSnapshot = logpb.StoredSnapshot
	StoreMark      = logpb.StoreMark
)
