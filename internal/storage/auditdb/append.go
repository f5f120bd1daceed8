package auditdb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/omnirelay/leadership/core"
)

// maxCommitBytes bounds the blocks of one transaction.
const maxCommitBytes = 4 << 20

var (
	// errConflict is wrapped by the error for records that are not part of the stored hash chain.
	errConflict = errors.New("the file belongs to another history")
	errFull     = errors.New("the audit trail has reached its size limit")
)

// Append makes consecutive records durable, and drops the oldest records if it needs their space. It skips records
// that are already stored. The records may follow a gap or fill one. If they contradict the stored hash chain, the
// file is moved aside, because the caller's log is the authority.
//
// After a storage error, which Append logs, the DB remains usable and the records are missing.
func (d *DB) Append(records []*core.Record) error {
	for i, r := range records {
		if r.Seq == 0 {
			return errors.New("an audit record has no sequence number")
		}
		if i > 0 && !follows(records[i-1], r) {
			return fmt.Errorf("audit record %d does not follow record %d", r.Seq, records[i-1].Seq)
		}
	}
	if len(records) == 0 {
		return nil
	}
	err := d.write(func() error { return d.insert(records, true) })
	if errors.Is(err, errFull) {
		d.report(err)
	}
	return err
}

// insert stores those of some consecutive records that are absent. With evict, it drops old records to make room.
// Without, it stores the newest records first and returns errFull when there is no room.
func (d *DB) insert(records []*core.Record, evict bool) error {
	first, last := records[0].Seq, records[len(records)-1]
	switch _, stored, err := d.file.blockOf(last.Seq); {
	case err != nil:
		return err
	case stored != nil && !bytes.Equal(stored.Hash, last.Hash):
		return fmt.Errorf("%w: its record %d differs", errConflict, last.Seq)
	}
	absent := d.file.extent.absent(first, last.Seq)
	if !evict {
		slices.Reverse(absent)
	}
	for _, g := range absent {
		blocks, err := d.file.blocksFor(records[g.First-first : g.Last-first+1])
		if err == nil {
			err = d.putAll(blocks, evict)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// blocksFor checks that absent records are linked to their stored neighbours, and encodes them. The first block
// replaces the preceding block if that has room.
func (v view) blocksFor(run []*core.Record) ([]block, error) {
	first, last := run[0], run[len(run)-1]
	preceding, before, err := v.blockOf(first.Seq - 1)
	if err != nil {
		return nil, err
	}
	_, after, err := v.blockOf(last.Seq + 1)
	if err != nil {
		return nil, err
	}
	if before != nil && !follows(before, first) || after != nil && !follows(last, after) {
		return nil, fmt.Errorf("%w: records %d to %d do not fit its hash chain", errConflict, first.Seq, last.Seq)
	}
	if len(preceding) < blockRecords {
		run = append(preceding, run...)
	}
	return encodeBlocks(run), nil
}

// putAll stores blocks in transactions of a bounded size; see insert for evict.
func (d *DB) putAll(blocks []block, evict bool) error {
	var groups [][]block
	most := min(maxCommitBytes, d.limit()/32)
	for start, size, i := 0, int64(0), 0; i < len(blocks); i++ {
		if size += int64(blocks[i].size); size >= most || i == len(blocks)-1 {
			groups, start, size = append(groups, blocks[start:i+1]), i+1, 0
		}
	}
	if !evict {
		slices.Reverse(groups)
	}
	for _, group := range groups {
		if err := d.put(group, evict); err != nil {
			return err
		}
	}
	return nil
}

func (d *DB) put(blocks []block, evict bool) error {
	limit, size := d.limit(), int64(0)
	for _, b := range blocks {
		size += int64(b.size + len(b.terms))
	}
	excess := d.file.used + size - capacity(limit)
	for {
		dropped := false
		if excess > 0 && !evict {
			return cmp.Or(d.dropLeadingGap(), errFull)
		}
		if excess > 0 {
			var err error
			if dropped, err = d.evict(max(excess, limit/64), limit); err != nil {
				return err
			}
		}
		extent := d.file.extent
		for _, b := range blocks {
			extent = extent.with(b.first, b.last)
		}
		err := d.file.commit(change{put: blocks, extent: extent, limit: limit - slack(limit)})
		if !errors.Is(err, bolterrors.ErrMaxSizeReached) {
			return err
		}
		if excess > 0 && !dropped {
			return errFull
		}
		excess = size
	}
}
