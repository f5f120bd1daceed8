// Package core defines the types that all parts of the leader election service share.
//
// A scope is a name for which one leader is elected, such as "jobs/nightly". A member is a process that
// can lead, and its session is its lease with the registry, the replicated record of who leads what. A
// [Token] identifies one leadership and carries its fencing token, a number that grows with every
// election. A resource uses a [Guard] to refuse actions with an outdated fencing token. Every change of
// the registry is a [Record], and every refused request is an [Error].
//
// The subpackages implement the election. They do no I/O and take time and randomness as arguments, so the
// simulator runs the same code as production:
//
//	registry   the state machine that decides who leads each scope
//	lease      the member's and the registrar's side of a lease
//	log        the replicated log, kept by raft or in an external store
//	store      the contract of an external store
//	replica    applies the log, and serves members and other callers
//
// Applications normally use package client. To embed a node in a program, use package node.
package core
