package wire

import "github.com/omnirelay/leadership/core"

// These limits apply to messages between nodes, in addition to the limits in [core]. A node refuses a
// message that exceeds a limit, and never truncates it.
const (
	// MaxRaftMessageBytes limits an encoded raft message without a snapshot. Raft fills
	// messages up to 1 MiB, and sends a larger entry alone.
	MaxRaftMessageBytes = 4 << 20
	// MaxMessageBytes limits any encoded message: a snapshot and its envelope.
	MaxMessageBytes = core.MaxSnapshotBytes + 1<<20
	// MaxRaftEntries limits the entries of one raft message: 1 MiB of the smallest entries,
	// which have four bytes each.
	MaxRaftEntries = 1 << 18
	// MaxRaftContext limits the context of a raft message in bytes.
	MaxRaftContext = 1 << 10
)
