// Package raftlog is what one replica keeps on its own disk, in a data directory that one process holds
// at a time:
//
//	lock              who holds it
//	jump              a jump of the fences that an operator asked for
//	halted            why the replica halted, if it needs an operator
//	damaged/          the files that the last repair replaced
//	log/state         whose log it is, and which of the files below count, and how far
//	log/state.copy    the second copy of the state
//	log/wal-N         raft's hard states and entries
//	log/snapshot-N    the registry at index N
//	log/spare         the snapshot before that, to be overwritten by the next
//	log/audit.db      the audit trail
//
// A replica whose registry lies in an external store has only log/state, which holds both copies and the mark.
//
// Files count when the state names them, and from then on stay as they are or grow. So a crash leaves nothing to
// repair but the newest frame of the write-ahead log, and Read can follow a node that writes.
//
// Every frame has a checksum, and durable frames are counted. [Open] repairs what it can from a second copy, and
// otherwise reports the loss as [log.Damage] or refuses the directory. This package cannot recognize an older copy
// of a whole data directory: never restore one for a voter, and of all voters only with a jump (AskJump).
package raftlog
