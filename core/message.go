package core

import (
	"fmt"

	"github.com/omnirelay/leadership/core/logpb"
)

// DirectCluster is the cluster id of every registry in direct mode, in which the members' own processes write to the
// store. It is not a valid id for a cluster of nodes, so the two modes refuse each other's registries.
const DirectCluster = "direct mode"

// ConnID identifies a member's connection to one replica. The host assigns it; core only passes it
// back. 0 means no connection.
type ConnID uint64

// Claim is a scope that a member says it leads, with its fence.
type Claim struct {
	Scope string
	Fence uint64
}

// GossipNews is the latest health of one member according to gossip. It is only advice: it may be wrong,
// late, and different on every replica.
type GossipNews struct {
	MemberID string
	Health   Health
	// Unsupported means that the member runs a version this mesh does not work with.
	Unsupported bool
}

// Health is the state of a member according to gossip.
type Health uint8

// The states of [Health].
const (
	HealthUnknown Health = iota // gossip does not know the member, or has forgotten it
	HealthAlive
	HealthSuspect // it does not answer
	HealthDead    // it has not answered for a long time
	HealthLeft    // it announced that it leaves
)

// MemberMessage is sent by a member to the replica it is attached to. Exactly one pointer is set.
type MemberMessage struct {
	Keepalive *Keepalive
	Command   *logpb.Command // OpenSession, CloseSession, Stand, Withdraw, Resign
	// More means that another command follows immediately. This command may wait for it, so that both share a
	// log entry.
	More bool
}

// Keepalive renews a session and reports what its member has seen.
type Keepalive struct {
	Session SessionID
	Number  uint64 // counts from 1 within the session
	// Cursor is the highest revision the member has seen from any replica. A replica that is
	// behind it does not answer until it has caught up.
	Cursor uint64
	// ViewPosition is the Position of the last view the member applied; 0 asks for a full view.
	ViewPosition uint64
	// Claims lists the scopes for which the member holds a valid lease, at most [MaxClaims]. If there are
	// more, successive keepalives list them in turn.
	Claims []Claim
	// Seen holds at most one claim: the highest fencing token that the member has led under or that a resource
	// has required. A resource may require a token of another scope, or the next one to be issued, so only a
	// higher token shows that the log was rolled back.
	Seen []Claim
	// Led holds at most one claim: the highest fencing token that the member has led under. If the registry never
	// issued that token for that scope, the log was rolled back.
	Led []Claim
}

// ReplicaMessage is sent by a replica to an attached member. Exactly one pointer is set.
type ReplicaMessage struct {
	Ack   *Ack
	View  *View
	Reply *Reply
}

// Ack acknowledges a keepalive: the session was alive after the keepalive was sent.
type Ack struct {
	Session SessionID
	Number  uint64
}

// Reply answers a command.
type Reply struct {
	RequestID string
	Result    *Result
}

var healthNames = [...]string{HealthUnknown: "unknown", HealthAlive: "alive", HealthSuspect: "suspect", HealthDead: "dead", HealthLeft: "left"}

// String returns the name of the state, such as "alive".
func (h Health) String() string {
	if int(h) < len(healthNames) {
		return healthNames[h]
	}
	return fmt.Sprintf("health-%d", h)
}

// View tells a member which scopes its session was granted, or was asked to hand over, since an earlier
// view. Its size is bounded: if More is set, the next part follows after the member has confirmed this
// one. A view does not mention scopes that the member resigned.
type View struct {
	Session  SessionID
	Revision uint64
	// Live is false once the session has ended. It never becomes true again.
	Live bool
	// After is the Position of the view that this one continues. 0 starts a full view: the member
	// no longer leads any scope that is missing from it and from its following parts.
	After, Position uint64
	More            bool
	Grants          []Grant // in the order in which they were granted or changed
}
