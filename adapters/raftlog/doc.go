// Package raftlog stores a replica's files in a data directory, which only one process may use at a time:
//
//	lock              the process that uses the directory
//	jump              an operator's request to advance the fencing counter
//	halted            why the replica halted, if it needs an operator
//	damaged/          the files that the last repair replaced
//	log/state         the log's owner, its current files, and how much of them is durable
//	log/state.copy    the second copy of the state
//	log/wal-N         raft's hard states and entries
//	log/snapshot-N    the registry at index N
//	log/spare         the snapshot before that, to be overwritten by the next
//	log/audit.db      the audit trail
//
// A replica whose registry is in an external store has only log/state, which holds both copies and the
// high-water mark.
//
// A file becomes part of the log when the state names it, and from then on is only appended to. A crash can
// therefore damage only the newest frame of the write-ahead log, and [Read] works while a node is writing.
//
// Every frame has a checksum, and durable frames are counted. [Open] repairs what it can from a second copy, and
// otherwise reports the loss as [log.Damage] or refuses the directory. This package cannot recognize an older copy
// of a whole data directory. Never restore such a copy for a single voter. If you restore copies for all voters,
// advance the fencing counter with [AskJump].
package raftlog
