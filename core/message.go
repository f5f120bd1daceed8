package core

import (
	"fmt"

	"github.com/omnirelay/leadership/core/logpb"
)

// ConnID identifies a member's connection to one replica. The host assigns it; core only passes it
// back. 0 means no connection.
type ConnID uint64

// Claim is a scope that a member says it leads, with its fence.
type Claim struct {
	Scope string
	Fence uint64
}

// GossipNews is the latest that gossip says of one member. It is only advice: it may be wrong,
// late, and different on every replica.
type GossipNews struct {
	MemberID string
	Health   Health
	// Unsupported means that the member runs a version this mesh does not work with.
	Unsupported bool
}

// Health is what gossip says of a member.
type Health uint8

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
	// More says that another command follows at once: this one may wait for it, to share its log entry.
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
	// Claims are the scopes the member believes it leads, at most MaxClaims. When there are more,
	// they take turns from one keepalive to the next.
	Claims []Claim
	// Seen holds at most one claim: the highest fence that the member has led under or that a
	// resource has required. If the registry never gave it, the log was set back.
	Seen []Claim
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

func (h Health) String() string {
	if int(h) < len(healthNames) {
		return healthNames[h]
	}
	return fmt.Sprintf("health-%d", h)
}

// View tells a member which grants its session received, or was asked to hand over, since an
// earlier view. Its size is bounded: when More is set, the next part follows once the member has
// confirmed this one. Grants that the member gave up itself are not mentioned.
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
