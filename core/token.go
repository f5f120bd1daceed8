package core

import "github.com/omnirelay/leadership/core/logpb"

// SessionID identifies a session. Ids start at 1 and are never reused.
type SessionID uint64

// NodeID identifies a node that keeps the registry. 0 means none.
type NodeID uint64

// Failover says when a scope gets a new leader after its leader has stopped responding.
type Failover uint8

const (
	// FailoverLease waits until the leader's session has expired. There is at most one leader at a time as
	// long as every clock's rate error is within [Epsilon].
	FailoverLease Failover = iota
	// FailoverFast replaces an unresponsive leader at once. The old leader may still be acting, so only the
	// fencing token protects resources.
	FailoverFast
)

// Token identifies one leadership of one scope. Its Fence, the fencing token, is higher than that of every
// earlier leadership.
type Token struct {
	Scope     string
	ScopeKind string
	LeaderID  string // member id
	Address   string // host:port at which the leader serves requests; empty if it published none
	Session   SessionID
	Term      uint64 // counts from 1 for each scope
	Fence     uint64 // the fencing token: unique in the registry and never reused
	// IssuedAtWall is the registrar's wall clock at the election, in Unix nanoseconds.
	// Informational.
	IssuedAtWall int64
	// ExpiresAtWall estimates when the leadership ends unless it is renewed, by this process's wall clock, in
	// Unix nanoseconds. The host or the SDK sets it when it returns the token.
	ExpiresAtWall int64
	Labels        map[string]string
	Failover      Failover
	Process       string // the name that the leader's process gave itself; empty if it has none
}

// Ask is a pending request to the leader of a scope to hand it over.
type Ask struct {
	Reason        string // AskTransfer, AskDrain, AskRebalance, AskAssign, AskShutdown, AskCordon or AskRetire
	To            string // member id of the successor; if empty, the election rule chooses
	CorrelationID string
	// Final means that the leader has no time left. It stops leading when it reads the request, and its lease
	// is not renewed until it has confirmed that.
	Final bool
	// Preparing means that the successor is still preparing, and the leader has not been asked yet.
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
	AskAssign    = "assign"   // a coordinator has assigned the scope to another process
	AskCordon    = "cordon"   // an operator has cordoned the scope, so it gets no successor
	AskShutdown  = "shutdown" // the leader is stopping, and has asked for the handover itself
)

// Grant tells a member about one scope it leads.
type Grant struct {
	Token
	Ask *Ask // nil unless the member is asked to hand over
	// Prepare means that the session does not lead the scope yet. It should prepare to take over from the
	// leader that Token names.
	Prepare bool
	// Opening means that the registry waits for the member's report that it serves the shard.
	Opening bool
	// PacedRetry means that the registry decides when the shard is tried again if it cannot be opened, so the member need not back off.
	PacedRetry bool
}

// Result is the reply to a command.
type Result = logpb.Result
