// Package format1 imports the stored data of release 0.1: raft.db, and that release's layouts in etcd, PostgreSQL
// and Redis. It implements leaderd import.
//
// A log of that release is a snapshot and the entries after it. The current registry elects by other rules, so this
// package replays the entries by the old ones (the files replay*.go), and compares the audit records that result with
// the stored ones. It then restores the state like a backup: every session ends, elections wait for the old leases, and
// the fencing counter jumps.
//
// The old data is closed to old nodes before the new data can serve, and it is never deleted. Every step can be
// repeated after a crash, and until the last one a node refuses to serve and names the command.
package format1
