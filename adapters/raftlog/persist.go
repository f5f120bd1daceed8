package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// Persist writes hard states and entries into the write-ahead log, with one sync, and a received snapshot
// or a mark into the bbolt file, in one transaction. Audit records and checkpoints follow later.
// Its first error shuts the log.
func (l *Log) Persist(b log.Batch) error {
	if l.id.store != storeRaft {
		return l.update("persist", func(s *step) error { return s.keepMark(b) })
	}
	if err := l.failed(); err != nil {
		return err
	}
	if b.Mark != nil {
		return l.shut("persist", errNoMark)
	}
	if b.Install != nil {
		if err := l.update("persist", func(s *step) error { return s.install(&b) }); err != nil {
			return err
		}
	}
	if err := l.wal.append(&b); err != nil {
		return l.shut("persist", err)
	}
	if b.Install == nil && l.trail.add(&b, l.flush) {
		return l.update("persist", func(*step) error { return nil })
	}
	return nil
}

// flush writes what waits.
func (l *Log) flush() {
	_ = l.update("write audit trail and checkpoint", func(*step) error { return nil })
}

// step is the state on its way through one transaction.
type step struct {
	state
	log *Log
	tx  *bbolt.Tx
}

func (s *step) keepMark(b log.Batch) error {
	mark := b.Mark
	b.Mark = nil
	switch {
	case !b.Empty() || b.CompactTo != 0 || len(b.Records) > 0:
		return errOnlyMark
	case mark != nil:
		return s.setMark(mark)
	}
	return nil
}

// install replaces snapshot and entries. The audit trail stays; see joinTrail.
func (s *step) install(b *log.Batch) error {
	s.setHardState(b.HardState)
	s.installedAt = b.Install.GetMetadata().GetIndex()
	s.commit = s.installedAt // what is committed behind it comes with its entries
	if err := s.audit(b.Records, b.AuditedTo); err != nil {
		return err
	}
	return s.setSnapshot(b.Install, math.MaxUint64)
}

// checkpoint has a snapshot count that was taken here; nil: none.
func (s *step) checkpoint(snap *raftpb.Snapshot) error {
	if snap == nil {
		return nil
	}
	err := s.setSnapshot(snap, snap.GetMetadata().GetIndex())
	s.setHardState(s.log.wal.hardState()) // a vote may have gone into a dropped segment since the transaction began
	return err
}

// setSnapshot begins a new segment of the write-ahead log, and drops those whose entries all lie
// up to an index.
func (s *step) setSnapshot(snap *raftpb.Snapshot, dropTo uint64) (err error) {
	index := snap.GetMetadata().GetIndex()
	if index <= s.snapIndex {
		return fmt.Errorf("a snapshot at %d after one at %d", index, s.snapIndex)
	}
	if index != s.log.prepared {
		data, err := proto.Marshal(snap)
		if err != nil {
			return err
		}
		if err := s.putParts(index, 0, data); err != nil {
			return err
		}
	}
	s.log.prepared = 0 // what was written ahead counts now, or is dropped
	s.snapIndex, s.snapTerm = index, snap.GetMetadata().GetTerm()
	if s.firstSeg, s.lastSeg, err = s.log.wal.next(dropTo); err != nil {
		return err
	}
	return s.keepParts(index)
}

// empty drops all of a bucket.
func (s *step) empty(bucket []byte) error {
	if err := s.tx.DeleteBucket(bucket); err != nil {
		return err
	}
	_, err := s.tx.CreateBucket(bucket)
	return err
}

// audit appends records to the trail and moves the mark.
func (s *step) audit(records []*core.Record, auditedTo uint64) error {
	if auditedTo != 0 && auditedTo < s.auditedTo {
		return fmt.Errorf("audited to %d after %d", auditedTo, s.auditedTo)
	}
	if len(records) > 0 && auditedTo == 0 {
		return fmt.Errorf("audit record %d comes without the index that all records are there up to", records[0].Seq)
	}
	records, err := s.joinTrail(records)
	if err != nil {
		return err
	}
	if err := s.extendTrail(records); err != nil {
		return err
	}
	s.auditedTo = max(s.auditedTo, auditedTo)
	return nil
}

// joinTrail fits the records that came with a received snapshot to the trail here:
// it returns those not stored yet. When the snapshot did not hold all that is
// missing, the trail starts anew with what it did hold.
func (s *step) joinTrail(records []*core.Record) ([]*core.Record, error) {
	if len(records) == 0 || s.lastSeq == 0 || s.auditedTo >= s.installedAt {
		return records, nil
	}
	if records[0].Seq > s.lastSeq+1 {
		s.firstSeq, s.lastSeq = 0, 0
		return records, s.empty(recordsBucket)
	}
	for old, err := range stored(s.tx, records[0].Seq) {
		if err != nil {
			return nil, err
		}
		for len(records) > 0 && records[0].Seq < old.Seq {
			records = records[1:] // older than all that is stored
		}
		if len(records) == 0 {
			break
		}
		if !bytes.Equal(old.Hash, records[0].Hash) {
			return nil, fmt.Errorf("audit record %d differs from the one stored", old.Seq)
		}
		records = records[1:]
	}
	return records, nil
}

// extendTrail adds records behind those that are stored.
func (s *step) extendTrail(records []*core.Record) error {
	if len(records) == 0 {
		return nil
	}
	var last *core.Record
	for r, err := range stored(s.tx, s.lastSeq) {
		if err != nil {
			return err
		}
		last = r
	}
	for _, r := range records {
		if err := follows(last, r); err != nil {
			return err
		}
		last = r
	}
	s.firstSeq, s.lastSeq = cmp.Or(s.firstSeq, records[0].Seq), last.Seq
	for block := range slices.Chunk(records, blockRecords) {
		if err := putBlock(s.tx, block); err != nil {
			return err
		}
	}
	return nil
}

// follows checks that r is the record after last; nil: r is the first kept. What a
// record says is not looked at: the checksum covers it, and registry.VerifyChain
// proves it.
func follows(last, r *core.Record) error {
	switch {
	case r.Seq == 0:
		return errors.New("an audit record without a number")
	case last == nil:
		return nil
	case r.Seq != last.Seq+1:
		return fmt.Errorf("audit record %d: want record %d next", r.Seq, last.Seq+1)
	case !bytes.Equal(r.PrevHash, last.Hash):
		return fmt.Errorf("audit record %d: it does not hold the hash of record %d", r.Seq, last.Seq)
	}
	return nil
}

// blockRecords is how many audit records one value holds at most: a value of its own for each would
// take most of the time that a node spends on many elections.
const blockRecords = 64

// putBlock stores consecutive records under the number of the last one.
func putBlock(tx *bbolt.Tx, records []*core.Record) error {
	last := records[len(records)-1].Seq
	data, err := proto.Marshal(&logpb.State{History: records})
	if err != nil {
		return fmt.Errorf("audit records up to %d: %w", last, err)
	}
	return put(tx, recordsBucket, position(last), data)
}

// stored yields the stored records from a number on, in order, and ends with the first error.
func stored(tx *bbolt.Tx, from uint64) iter.Seq2[*core.Record, error] {
	return func(yield func(*core.Record, error) bool) {
		c := tx.Bucket(recordsBucket).Cursor()
		for key, value := c.Seek(position(from)); key != nil; key, value = c.Next() {
			block := &logpb.State{}
			payload, err := unframe(recordsBucket, key, value)
			if err == nil {
				err = proto.Unmarshal(payload, block)
			}
			if err != nil {
				yield(nil, fmt.Errorf("%s %s: %w", recordsBucket, name(key), err))
				return
			}
			for _, r := range block.History {
				if r.Seq >= from && !yield(r, nil) {
					return
				}
			}
		}
	}
}
