package wire

import "github.com/omnirelay/leadership/core"

// Limits on what one node accepts from another, besides those of core. A message that exceeds
// one is an error; nothing is truncated.
const (
	// MaxRaftMessageBytes bounds an encoded raft message without a snapshot. Raft fills
	// messages up to 1 MiB, and sends a larger entry alone.
	MaxRaftMessageBytes = 4 << 20
	// MaxMessageBytes bounds any encoded message: a snapshot and its envelope.
	MaxMessageBytes = core.MaxSnapshotBytes + 1<<20
	// MaxRaftEntries bounds the entries of one raft message: 1 MiB of the smallest entries,
	// which have four bytes each.
	MaxRaftEntries = 1 << 18
	// MaxRaftContext bounds the context of a raft message in bytes.
	MaxRaftContext = 1 << 10
)
