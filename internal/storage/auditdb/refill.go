package auditdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	// A page for a peer ends with the block that takes it to pageRecords or pageBytes.
	pageRecords = 4096
	pageBytes   = 1 << 20
)

// Peer is another copy of the trail.
type Peer struct {
	Name string
	// Fetch returns what [DB.Preceding] returns there. The result is verified before it is stored.
	Fetch func(ctx context.Context, before uint64) ([]*core.Record, error)
}

// Preceding returns a page of consecutive records that ends with the record before-1, or none if that is not stored.
func (d *DB) Preceding(before uint64) (records []*core.Record, err error) {
	if before < 2 {
		return nil, nil
	}
	size := 0
	err = d.read(func(v view) error {
		return v.summaries(before-1, true, func(s summary) error {
			if s.last < before-1 || size >= pageBytes || len(records) >= pageRecords {
				return errStop
			}
			block, err := v.records(s)
			if err != nil {
				return err
			}
			block = block[:before-s.first]
			for _, r := range block {
				size += proto.Size(r)
			}
			records, before = append(block, records...), s.first
			return nil
		})
	})
	return records, err
}

// wanted returns the ranges to ask peers for, newest first. Each ends just before a stored record. The range before
// the start of the trail is wanted only while the file has room to spare, or refill and retention would undo each other.
func (d *DB) wanted() []Gap {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.file == nil || d.copying != nil {
		return nil
	}
	e := d.file.extent
	gaps := e.absent(1, e.nearest(e.Last, true))
	if len(gaps) > 0 && gaps[0].Last < e.First && d.nearlyFull() {
		gaps = gaps[1:]
	}
	slices.Reverse(gaps)
	return gaps
}

// refill fills a gap from its end, with whatever the peers have from cutoffNs on. It returns the number of records
// that it stored.
func (d *DB) refill(ctx context.Context, gap Gap, peers []Peer, cutoffNs int64) (stored uint64) {
	for failed, i := 0, 0; failed < len(peers) && gap.First <= gap.Last && ctx.Err() == nil; {
		n, err := d.fetchPage(ctx, gap, peers[i], cutoffNs)
		if errors.Is(err, errFull) {
			break
		}
		if errors.Is(err, errUnverified) {
			d.o.Logger.Error("a peer's audit records were refused", "peer", peers[i].Name, "error", err)
		} else if err != nil {
			d.o.Logger.Debug("cannot fetch audit records", "peer", peers[i].Name, "error", err)
		}
		if stored, gap.Last, failed = stored+n, gap.Last-n, failed+1; n > 0 {
			failed = 0
		} else {
			i = (i + 1) % len(peers)
		}
	}
	return stored
}

var errUnverified = errors.New("they are not part of this node's hash chain")

// fetchPage stores one page at the end of a gap. The stored record after the gap holds the hash of the page's last
// record, which holds the hash of the record before it, and so on. A peer therefore cannot change or invent a record.
func (d *DB) fetchPage(ctx context.Context, gap Gap, peer Peer, cutoffNs int64) (uint64, error) {
	var anchor *core.Record
	err := d.read(func(v view) (err error) {
		_, anchor, err = v.blockOf(gap.Last + 1)
		return err
	})
	if err != nil || anchor == nil { // retention or a repair has removed it
		return 0, err
	}
	records, err := peer.Fetch(ctx, anchor.Seq)
	if err != nil || len(records) == 0 {
		return 0, err
	}
	if err := registry.VerifyChain(nil, records); err != nil {
		return 0, fmt.Errorf("%w: %w", errUnverified, err)
	}
	if last := records[len(records)-1]; !follows(last, anchor) {
		return 0, fmt.Errorf("%w: record %d does not follow the peer's record %d", errUnverified, anchor.Seq, last.Seq)
	}
	start := len(records)
	for start > 0 && records[start-1].Seq >= gap.First && records[start-1].WallNs >= cutoffNs {
		start--
	}
	if records = records[start:]; len(records) == 0 {
		return 0, nil
	}
	// Records in the middle of the trail are worth more than the oldest ones.
	if err := d.write(func() error { return d.insert(records, gap.First > 1) }); err != nil {
		return 0, err
	}
	return uint64(len(records)), nil
}
