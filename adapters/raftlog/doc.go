// Package raftlog is what one replica keeps on its own disk, in a data directory that one process holds
// at a time:
//
//	lock              who holds it
//	jump              a jump of the fences that an operator asked for
//	log/state         whose log it is, and which of the files below count, and how far
//	log/wal-N         raft's hard states and entries
//	log/snapshot-N    the registry at index N
//	log/spare         the snapshot before that, to be overwritten by the next
//	log/audit         the audit trail
//
// A replica whose registry lies in an external store has only the state, with its mark in it.
//
// Files count when the state names them, and from then on stay as they are or grow. The state is one sector that
// is overwritten in place: like PostgreSQL's control file, it relies on a disk writing a sector whole or
// not at all. So a crash leaves nothing to repair but the newest frame of the write-ahead log, and Read can
// follow a node that writes.
//
// Nothing that is read back is believed: every frame has a checksum, and what does not add up is refused,
// with what to do about it. It cannot be noticed that the newest write is gone, nor an older copy of a whole
// data directory: never restore one for a voter, and of all voters only with a jump (AskJump).
package raftlog
