package core

import "github.com/omnirelay/leadership/core/logpb"

// SessionID identifies a session. Ids start at 1 and are never reused.
type SessionID uint64

// NodeID identifies a node that keeps the registry. 0 means none.
type NodeID uint64

// Failover says when a scope whose leader fell silent gets another one.
type Failover uint8

const (
	// FailoverLease waits until the leader's session ends. Leadership is exclusive in real time as
	// long as clocks keep within Epsilon.
	FailoverLease Failover = iota
	// FailoverFast replaces a suspected leader at once. The old leader may still act; only the
	// fence keeps its effects out.
	FailoverFast
)

// Token identifies one leadership. It is constant during the term, and its fence is higher than
// that of any earlier leadership.
type Token struct {
	Scope     string
	ScopeKind string
	LeaderID  string // member id
	Address   string // host:port at which the leader takes calls; empty: it has published none
	Session   SessionID
	Term      uint64 // counts from 1 for each scope
	Fence     uint64 // unique in the registry, never reused
	// IssuedAtWall is the registrar's wall clock at the election, in Unix nanoseconds.
	// Informational.
	IssuedAtWall int64
	// ExpiresAtWall is when the leadership ends unless it is renewed, as known when the token was
	// asked for: this process's wall clock, in Unix nanoseconds. It is 0 within core, which has no
	// wall clock.
	ExpiresAtWall int64
	Labels        map[string]string
	Failover      Failover
}

// Ask is a pending request to the leader of a scope to hand it over.
type Ask struct {
	Reason        string // AskTransfer, AskDrain, AskRebalance or AskRetire
	To            string // member id of the successor; empty: chosen by the election rule
	CorrelationID string
	// Final means that the leader has no time left: its belief ends when it reads this, and its lease is
	// not renewed before it has said so.
	Final bool
	// Preparing means that the successor prepares, and that the leader is not asked yet.
	Preparing bool
	Since     int64 // when it was asked, by the registrar's wall clock, in Unix nanoseconds; informational
}

// AtOnce is the subject of a DRAIN_REQUESTED record when the leader has no time left.
const AtOnce = "at-once"

// Reasons to ask a leader to hand over.
const (
	AskTransfer  = "transfer"
	AskDrain     = "drain"
	AskRebalance = "rebalance"
	AskRetire    = "retire"
)

// Grant tells a member about one scope it leads.
type Grant struct {
	Token
	Ask *Ask // nil: not asked to hand over
	// Prepare means that the session does not lead the scope, but is to prepare for taking it over from the
	// leader that Token names.
	Prepare bool
}

// Result is the reply to a command.
type Result = logpb.Result
