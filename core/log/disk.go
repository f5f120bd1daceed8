package log

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// Disk stores what must outlive a replica's process.
type Disk interface {
	// Persist makes b durable before it returns if b.MustSync says so. A crash during Persist
	// leaves all of that or nothing. After the first error the drive stops
	// for good and never calls Persist again: what a failed write left behind is unknown until
	// the log is opened again.
	Persist(b Batch) error
	// Prepare writes a checkpoint ahead, so that the batch that makes it count is quick. It
	// is called from another goroutine, concurrently with Persist, and must not delay
	// Persist for long.
	Prepare(checkpoint *raftpb.Snapshot) error
}

// Batch is one durable step of a log; its fields are applied in order. A replica whose log
// is in an external store keeps a Mark and nothing else.
type Batch struct {
	// Install is a received snapshot that replaces the whole log; nil: none.
	Install *raftpb.Snapshot
	// HardState is the term, vote and commit index; nil: unchanged. A vote that was sent and
	// then forgotten could elect two registrars.
	HardState *raftpb.HardState
	// Entries are appended. One whose index is already present replaces that entry and all
	// later ones.
	Entries []*raftpb.Entry
	// Checkpoint is a snapshot of this replica's own state, already written by Prepare; nil:
	// none. Entries with an index up to CompactTo are dropped.
	Checkpoint *raftpb.Snapshot
	CompactTo  uint64
	// Records are audit records, consecutive by Seq. AuditedTo is the index up to which the
	// audit trail is then complete; 0: unchanged. A restart replays what lies after it.
	Records   []*core.Record
	AuditedTo uint64
	// Mark is what this replica has seen in the external store; nil: unchanged. It must be
	// durable before anything based on it is shown. Otherwise a store that lost what it had
	// acknowledged would be believed, and a fence given twice.
	Mark *store.Mark
	// Repaired ends the [Damage] that the replica started with. The disk must forget the damage only after
	// the rest of this batch is durable.
	Repaired bool
	// Verdict replaces the stored verdict, and the zero Verdict removes it; nil: unchanged. A batch that
	// has a verdict has nothing else.
	Verdict *Verdict
}

// Damage says that a disk may have lost raft entries or hard states that were durable. The disk must report
// it at every start until a batch has Repaired set. Until then the replica neither votes nor campaigns.
//
// A damaged Boot holds what is left: any earlier state of the log, possibly without its snapshot. Its commit
// index and AuditedTo may be beyond its last entry, and the replica ignores them as evidence of commits.
type Damage struct {
	// Reason tells the operator what is damaged.
	Reason string
	// MaxTerm is at least the highest term that the disk held before the damage. A disk that cannot bound
	// its term must refuse to open instead.
	MaxTerm uint64
}

// Empty reports whether there is nothing to persist.
func (b *Batch) Empty() bool {
	return b.Install == nil && b.HardState == nil && len(b.Entries) == 0 && b.Checkpoint == nil && b.AuditedTo == 0 && b.Mark == nil &&
		!b.Repaired && b.Verdict == nil
}

// MustSync reports whether b must be durable before Persist returns, if the disk has the hard
// state had. A commit index alone may become durable later: the replica learns it again. So may
// audit records: the replica makes them again from the entries after AuditedTo. Both must be
// durable before a snapshot that covers those entries. A Checkpoint may become durable later too: until
// then the entries that it covers stay.
func (b *Batch) MustSync(had *raftpb.HardState) bool {
	hs := b.HardState
	return b.Install != nil || b.Mark != nil || len(b.Entries) > 0 || b.Repaired || b.Verdict != nil ||
		hs != nil && (had == nil || hs.GetTerm() != had.GetTerm() || hs.GetVote() != had.GetVote())
}

// Boot is what a replica's disk holds when the replica starts.
type Boot struct {
	// HardState is nil when the log is new. Entries up to AuditedTo are committed, too.
	HardState *raftpb.HardState
	Snapshot  *raftpb.Snapshot // nil: none was taken or received
	Entries   []*raftpb.Entry  // consecutive; the first follows the snapshot or is older
	AuditedTo uint64           // see Batch
	// LastRecord is the newest audit record kept; nil: none. The replay must produce the
	// same record.
	LastRecord *core.Record
	// Jump is a JumpFence that an operator requested at this replica; nil: none.
	Jump *logpb.Command
	Mark *store.Mark // see Batch; nil: this replica has seen no external store yet
	// Damage is nil unless the raft log may have lost something that was durable.
	Damage *Damage
	// Verdict is why an earlier process halted; nil: none did.
	Verdict *Verdict
}

// After returns the content of a disk that held b and made batch durable.
func (b Boot) After(batch *Batch) Boot {
	if batch.Install != nil {
		b.Snapshot, b.Entries = batch.Install, nil
	}
	if batch.HardState != nil {
		b.HardState = batch.HardState
	}
	if len(batch.Entries) > 0 {
		first := batch.Entries[0].GetIndex()
		keep := slices.IndexFunc(b.Entries, func(e *raftpb.Entry) bool { return e.GetIndex() >= first })
		if keep < 0 {
			keep = len(b.Entries)
		}
		b.Entries = slices.Concat(b.Entries[:keep], batch.Entries)
	}
	if batch.Checkpoint != nil {
		b.Snapshot = batch.Checkpoint
		b.Entries = slices.DeleteFunc(slices.Clone(b.Entries), func(e *raftpb.Entry) bool { return e.GetIndex() <= batch.CompactTo })
	}
	if n := len(batch.Records); n > 0 {
		b.LastRecord = batch.Records[n-1]
	}
	b.AuditedTo = max(b.AuditedTo, batch.AuditedTo)
	b.Mark = cmp.Or(batch.Mark, b.Mark)
	if batch.Repaired {
		b.Damage = nil
	}
	if v := batch.Verdict; v != nil {
		if b.Verdict = v; *v == (Verdict{}) {
			b.Verdict = nil
		}
	}
	return b
}
