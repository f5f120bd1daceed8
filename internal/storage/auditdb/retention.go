package auditdb

import (
	"errors"
	"os"
	"slices"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/omnirelay/leadership/core"
)

const (
	// The file stops growing when the disk has less free space than reserveBytes or an eighth of its size.
	reserveBytes = 128 << 20
	// minBytes is the size that the file may always have.
	minBytes = 512 << 10
	// maxShedBytes bounds the blocks that Shed keeps, because it holds them in memory.
	maxShedBytes = 32 << 20
	// maxDropBlocks bounds the blocks that one transaction drops.
	maxDropBlocks = 512
	// maxLeafBlocks is the most blocks of full size that bbolt keeps in one leaf.
	maxLeafBlocks = 4
	// keepDamaged is how long a damaged file is kept for inspection.
	keepDamaged = 7 * 24 * time.Hour
)

// spare returns the disk's free space above the reserve, which may be negative, and the reserve.
func (d *DB) spare() (spare, reserve int64) {
	free, total := d.o.space(d.o.Dir)
	if total <= 0 { // unknown
		return d.o.MaxBytes, 0
	}
	reserve = reserveOf(total)
	return free - reserve, reserve
}

func reserveOf(total int64) int64 { return min(reserveBytes, total/8) }

// LowOnSpace reports whether the disk that holds dir has less free space than a trail leaves for the node's log.
func LowOnSpace(dir string) bool {
	free, total := diskSpace(dir)
	return free < reserveOf(total)
}

// limit returns the size that the file may have now. The caller holds mu.
func (d *DB) limit() int64 {
	spare, reserve := d.spare()
	if d.copying != nil { // the old file's space is about to become free
		spare += reserve / 2
	}
	size := int64(0)
	if d.file != nil {
		size = d.file.size()
	}
	return min(d.o.MaxBytes, max(minBytes, size+max(0, spare)))
}

// slack is a part of limit that must stay free, because bbolt copies every page that it changes and needs adjacent
// pages for a block. Adding records may use one such part, and dropping records a second one.
func slack(limit int64) int64 { return max(limit/32, min(limit/6, 256<<10)) }

// capacity returns how many bytes may be in use in a file with the given limit.
func capacity(limit int64) int64 { return limit - 2*slack(limit) }

// evict drops the oldest blocks, up to about size bytes, because the file has reached limit.
func (d *DB) evict(size, limit int64) (dropped bool, err error) {
	n, err := d.dropOldest(func(s summary) bool {
		more := size > 0
		size -= int64(s.size + len(s.terms))
		return more
	})
	if limit < d.o.MaxBytes {
		d.dropped += n
	}
	return n > 0, err
}

// dropOldest drops blocks from the start of the trail while drop returns true, and returns the number of their
// records. It never drops the newest block.
//
// bbolt copies the blocks that share a leaf with a dropped one. If those copies would take the file beyond its limit,
// dropOldest drops these blocks too.
func (d *DB) dropOldest(drop func(summary) bool) (records uint64, err error) {
	var oldest []summary
	wanted := 0
	err = d.file.summaries(1, false, func(s summary) error {
		if len(oldest) == wanted+maxLeafBlocks || d.file.extent.nearest(s.last+1, false) == 0 {
			return errStop
		}
		if len(oldest) == wanted && wanted < maxDropBlocks && drop(s) {
			wanted++
		}
		if wanted == 0 {
			return errStop
		}
		oldest = append(oldest, s)
		return nil
	})
	if err != nil || wanted == 0 {
		return 0, err
	}
	for n := wanted; n <= len(oldest); n++ {
		if records, err = d.dropBlocks(oldest[:n], d.limit()); !errors.Is(err, bolterrors.ErrMaxSizeReached) {
			return records, err
		}
	}
	return d.dropBlocks(oldest[:wanted], 0) // a file without any free page must grow, or nothing could ever be dropped
}

// dropBlocks drops the first blocks of the trail, and returns the number of their records. limit is as in [change].
func (d *DB) dropBlocks(blocks []summary, limit int64) (records uint64, err error) {
	c := change{extent: d.file.extent.from(blocks[len(blocks)-1].last + 1), limit: limit}
	for _, s := range blocks {
		c.remove, records = append(c.remove, s.first), records+s.last-s.first+1
	}
	if err := d.file.commit(c); err != nil {
		return 0, err
	}
	return records, nil
}

// dropLeadingGap makes the trail begin with a stored record, because the file has no room for older ones.
func (d *DB) dropLeadingGap() error {
	if e := d.file.extent; !e.holds(e.First) {
		return d.file.commit(change{extent: e.from(1)})
	}
	return nil
}

// nearlyFull reports whether the open file is about to drop records for new ones. The caller holds mu.
func (d *DB) nearlyFull() bool { return d.file.used > capacity(d.limit())/8*7 }

// expire drops records from before cutoff at the start of the trail, except for the newest record. It reports whether
// more of them may remain.
func (d *DB) expire(cutoffNs int64) (more bool, err error) {
	if n, err := d.dropOldest(func(s summary) bool { return s.maxWallNs < cutoffNs }); n > 0 || err != nil {
		return err == nil, err
	}
	records, _, err := d.file.blockOf(d.file.extent.nearest(1, false))
	if err != nil || len(records) < 2 || records[0].WallNs >= cutoffNs {
		return false, err
	}
	keep := slices.IndexFunc(records, func(r *core.Record) bool { return r.WallNs >= cutoffNs })
	if keep < 0 {
		keep = len(records) - 1
	}
	blocks := encodeBlocks(records[keep:])
	trim := change{remove: []uint64{records[0].Seq}, put: blocks, extent: d.file.extent.from(records[keep].Seq), limit: d.o.MaxBytes}
	if err := d.file.commit(trim); !errors.Is(err, bolterrors.ErrMaxSizeReached) {
		return false, err
	}
	return d.evict(1, d.o.MaxBytes)
}

// Shed frees disk space and reports whether it could. It first deletes files that were moved aside. Otherwise it
// replaces the file with one that holds at most the newer half of the records. Shed itself needs no free space.
func (d *DB) Shed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	if os.Remove(d.path(damagedName)) == nil {
		return true
	}
	if d.stopSalvage(); os.Remove(d.path(oldName)) == nil {
		return true
	}
	if err := d.open(); err != nil || d.file.size() <= minBytes {
		return false
	}
	// A bbolt file never shrinks, so the blocks to keep wait in memory while the file is deleted.
	before, room := d.file.extent, min(d.file.used/3, maxShedBytes)
	var keep []block
	_ = d.file.summaries(before.Last, true, func(s summary) error { // damage only shortens what is kept
		b, err := d.file.block(s)
		if err != nil || room <= 0 {
			return errStop
		}
		b.body, b.terms = slices.Clone(b.body), slices.Clone(b.terms) // they point into whole pages
		keep, room = append(keep, b), room-int64(s.size+len(s.terms))
		return nil
	})
	slices.Reverse(keep)
	d.closeFile()
	if err := os.Remove(d.path(FileName)); err != nil {
		d.report(err)
		return false
	}
	d.known = Extent{}
	err := d.open()
	for some := range slices.Chunk(keep, 64) {
		if err != nil {
			break
		}
		c := change{put: some, extent: d.file.extent}
		for _, b := range some {
			c.extent = c.extent.with(b.first, b.last)
		}
		if err = d.file.commit(c); err != nil {
			d.closeFile()
		}
	}
	d.report(err)
	dropped := before.Last - before.First + 1 - before.Missing()
	for _, b := range keep {
		dropped -= b.last - b.first + 1
	}
	d.dropped += dropped
	d.o.Logger.Warn("the disk is nearly full, so old audit records were dropped; free disk space or enlarge the volume", "records", dropped)
	return true
}
