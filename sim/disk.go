package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// errInjected is the error of a failing disk.
var errInjected = errors.New("injected: the disk failed")

// disk is one replica's log on a simulated disk.
type disk struct {
	w       *World
	process *process
	replica core.NodeID
	rng     *rand.Rand

	hardState *raftpb.HardState
	snapshot  *raftpb.Snapshot
	entries   []*raftpb.Entry
	trail
	mark    *corestore.Mark
	damage  *log.Damage
	verdict *log.Verdict
	jump    *logpb.Command

	past    []logImage // after each of the latest synced writes
	maxTerm uint64     // the highest that it ever held

	// What a crash leaves at least: see log.Batch.MustSync.
	syncedState *raftpb.HardState
	syncedTrail trail
	checkpoint  log.Batch // one that is not durable yet, with its CompactTo

	syncMin, syncMax time.Duration
	stalledTo        int64 // no write ends earlier
	failNext         bool
	wiped            bool // it lost what it held
	rolledBack       bool // it was restored from an older copy
	lostTail         bool // likewise, but the copy lacked only entries that all other disks hold
	preRestore       bool // it holds the log from before a restore
	failed           bool // until the process restarts
	prepared         *raftpb.Snapshot
}

// trail is the audit trail of a disk.
type trail struct {
	auditedTo uint64
	last      *core.Record // the newest
}

// Persist implements log.Disk.
func (d *disk) Persist(b log.Batch) error {
	d.process.Port()
	d.w.observe(d.w.replicas[d.replica-1])
	for _, e := range b.Entries {
		d.w.checks.linearizable.Proposed(d.w.Now, e.GetIndex(), e.GetTerm())
	}
	d.checkBatch(&b)
	d.w.replicas[d.replica-1].noteActivations(b.Entries)
	if d.failNext {
		d.failNext, d.failed = false, true
		d.w.stats.DiskErrors++
		if d.rng.IntN(2) == 0 {
			d.apply(&b) // the write failed, but its data is there
		}
		return errInjected
	}
	if c := b.Checkpoint; c != nil && b.Install != nil {
		return fmt.Errorf("a checkpoint at %d beside a received snapshot at %d", c.GetMetadata().GetIndex(), b.Install.GetMetadata().GetIndex())
	}
	if !b.MustSync(d.hardState) {
		d.apply(&b)
		return nil
	}
	sync := d.syncMin + time.Duration(d.rng.Int64N(int64(d.syncMax-d.syncMin)+1))
	r := d.w.replicas[d.replica-1]
	r.awaitDisk(sync*3/4 + time.Duration(max(0, d.stalledTo-d.w.Now)))
	if d.w.nemesis.crashAtVote(d, &b) {
		d.w.tracef(d.process.Name, "crashes before its vote is durable")
		kernel.Crash()
	}
	d.apply(&b)
	r.awaitDisk(sync / 4)
	return nil
}

// Prepare implements log.Disk. The checkpoint does not count until a batch refers to it.
func (d *disk) Prepare(checkpoint *raftpb.Snapshot) error {
	d.prepared = checkpoint
	return nil
}

// setMark replaces the mark. It reports one that goes back: a mark may start over only after
// a jump.
func (d *disk) setMark(m *corestore.Mark) {
	had := d.mark
	d.mark = m
	if had == nil {
		return
	}
	within := m.Generation > had.Generation || m.Generation == had.Generation && m.Index >= had.Index && m.Term >= had.Term && m.Round >= had.Round
	if !within || m.NextFence < had.NextFence || m.NextSession < had.NextSession || had.Witness && !m.Witness {
		d.w.checks.failf(check.DurableProperty, "", "the mark of replica %d goes back from %v to %v", d.replica, had, m)
	}
}

func (d *disk) apply(b *log.Batch) {
	must, bridged := b.MustSync(d.hardState), false
	if b.Install != nil {
		d.install(b.Install)
		d.skip(b.Install)
		bridged = d.bridge(b)
	}
	if b.HardState != nil {
		d.hardState = b.HardState
	}
	if len(b.Entries) > 0 {
		d.append(b.Entries)
	}
	if b.Checkpoint != nil {
		d.checkpoint = *b
	}
	for _, r := range b.Records {
		if !bridged || r.Seq > d.last.Seq {
			d.store(r)
		}
	}
	if b.AuditedTo > 0 {
		d.auditedTo = b.AuditedTo
	}
	if b.Mark != nil {
		d.setMark(b.Mark)
	}
	if b.Repaired {
		d.damage = nil
	}
	d.verdict = log.Boot{Verdict: d.verdict}.After(&log.Batch{Verdict: b.Verdict}).Verdict
	if must {
		d.syncedState = d.hardState
		d.remember()
	}
	if b.Install != nil || d.rng.IntN(4) == 0 {
		d.syncedTrail = d.trail
		if c := d.checkpoint; c.Checkpoint != nil {
			d.snapshot, d.syncedState, d.checkpoint = c.Checkpoint, d.hardState, log.Batch{}
			d.compact(c.CompactTo)
		}
	}
	d.w.Digest.Words(uint64(d.replica), uint64(len(d.entries)), d.auditedTo)
}

// crash may take what was not synced.
func (d *disk) crash() {
	if d.rng.IntN(2) == 0 {
		d.hardState = d.syncedState
	}
	if d.rng.IntN(2) == 0 {
		d.trail = d.syncedTrail
	}
}

func (d *disk) install(s *raftpb.Snapshot) {
	d.snapshot, d.entries, d.checkpoint, d.past = s, nil, log.Batch{}, nil
	d.w.stats.SnapshotInstalls++
}

// skip lets the audit trail continue after a gap, if more records were missed than a snapshot
// keeps.
func (d *disk) skip(snap *raftpb.Snapshot) {
	s, err := registry.DecodeSnapshot(snap.GetData())
	if d.w.scenario.Limits.History == 0 || err != nil || len(s.History) == 0 {
		return
	}
	if oldest := s.History[0]; oldest.Seq > d.last.GetSeq()+1 {
		d.last = &core.Record{Seq: oldest.Seq - 1, Hash: oldest.PrevHash}
	}
}

// bridge stores the records that a received snapshot carries for entries which this replica
// never applied, unless the batch holds them itself.
func (d *disk) bridge(b *log.Batch) bool {
	var seq uint64
	if d.last != nil {
		seq = d.last.Seq
	}
	if len(b.Records) > 0 && b.Records[0].Seq == seq+1 {
		return false
	}
	s, err := registry.DecodeSnapshot(b.Install.GetData())
	if err != nil {
		return false
	}
	bridged := false
	for _, r := range s.History {
		if r.Seq > seq {
			d.store(r)
			bridged = true
		}
	}
	return bridged
}

func (d *disk) store(r *core.Record) {
	d.w.checks.stored(d.w.Now, d.replica, d.last, r)
	d.last = r
}

func (d *disk) append(entries []*raftpb.Entry) {
	first := entries[0].GetIndex()
	keep := len(d.entries)
	for keep > 0 && d.entries[keep-1].GetIndex() >= first {
		keep--
	}
	kept := d.entries[:keep]
	if keep < cap(kept) && kept[:keep+1][keep] != nil { // an earlier image of the disk may still show that entry
		kept = slices.Clip(kept)
	}
	d.entries = append(kept, entries...)
}

func (d *disk) compact(to uint64) {
	i := 0
	for i < len(d.entries) && d.entries[i].GetIndex() <= to {
		i++
	}
	d.entries = slices.Clone(d.entries[i:])
}

// entry returns the entry at index; nil: the log does not hold it.
func (d *disk) entry(index uint64) *raftpb.Entry {
	if len(d.entries) == 0 {
		return nil
	}
	i := int64(index) - int64(d.entries[0].GetIndex())
	if i < 0 || i >= int64(len(d.entries)) {
		return nil
	}
	return d.entries[i]
}

// boot returns what a starting replica finds.
func (d *disk) boot() log.Boot {
	d.failed, d.checkpoint = false, log.Batch{}
	return log.Boot{
		HardState: d.hardState, Snapshot: d.snapshot, Entries: slices.Clone(d.entries),
		AuditedTo: d.auditedTo, LastRecord: d.last, Mark: d.mark, Damage: d.damage, Verdict: d.verdict, Jump: d.jump,
	}
}
