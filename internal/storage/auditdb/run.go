package auditdb

import (
	"context"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	tick = time.Second
	// expireEvery is how often records are checked against the age limit.
	expireEvery = time.Minute
	// The whole file is checked at the start and then every scrubEvery, at scrubBlocks blocks a tick.
	scrubEvery  = time.Hour
	scrubBlocks = 256
	// maxRefillPause is the longest time between two attempts to fill a gap.
	maxRefillPause = time.Minute
)

// Sources are where [DB.Run] finds missing records. Both functions are required.
type Sources struct {
	// Recent returns up to limit consecutive records from the node's own registry. They start with the record after+1,
	// or later if the registry no longer has that record.
	Recent func(after uint64, limit int) []*core.Record
	// Peers returns the other nodes.
	Peers func() []Peer
}

// Run maintains the trail until ctx ends. It applies the age limit, keeps space free on the disk, looks for damage
// and fills gaps.
func (d *DB) Run(ctx context.Context, sources Sources) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	r := refiller{db: d, sources: sources}
	tasks.Go(func() { every(ctx, func(now time.Time) { r.step(ctx, now) }) }) // slow peers must not delay the rest
	k := keeper{db: d}
	every(ctx, func(now time.Time) { k.step(ctx, now) })
}

func every(ctx context.Context, step func(now time.Time)) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			step(time.Now())
		}
	}
}

// cutoffNs returns the time before which records have expired.
func (d *DB) cutoffNs(now time.Time) int64 {
	if d.o.MaxAge <= 0 {
		return math.MinInt64
	}
	return now.Add(-d.o.MaxAge).UnixNano()
}

// keeper does the periodic work on the file. It ignores the errors of read and write, which have dealt with them.
type keeper struct {
	db                *DB
	expireAt, scrubAt time.Time
	scrubbed          uint64 // the last record that the running scrub has checked
}

func (k *keeper) step(ctx context.Context, now time.Time) {
	d := k.db
	spare, reserve := d.spare()
	if info, err := os.Stat(d.path(damagedName)); err == nil && (spare < 0 || d.lacksSpace() || now.Sub(info.ModTime()) > keepDamaged) {
		d.report(os.Remove(d.path(damagedName)))
	} else if spare < -reserve/4*3 {
		d.Shed()
	}
	_ = d.write(d.checkFile)
	if d.o.MaxAge > 0 && !now.Before(k.expireAt) {
		k.expireAt = now.Add(expireEvery)
		for more := true; more && ctx.Err() == nil; {
			more = false
			_ = d.write(func() (err error) {
				more, err = d.expire(d.cutoffNs(now))
				return err
			})
		}
	}
	if !now.Before(k.scrubAt) {
		k.scrub(now)
	}
}

// lacksSpace reports whether the disk keeps the file from growing.
func (d *DB) lacksSpace() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.file != nil && d.limit() < d.o.MaxBytes && d.nearlyFull()
}

// checkFile notices a file that was deleted, overwritten or cut, and replaces one that is above its limit.
func (d *DB) checkFile() error {
	open, err := d.file.handle.Stat()
	if err != nil {
		return err
	}
	if named, err := os.Stat(d.path(FileName)); err != nil || !os.SameFile(open, named) {
		return damagef("it was deleted or replaced")
	}
	if open.Size() > max(d.o.MaxBytes, minBytes) && d.copying == nil {
		return d.replace(errOversized)
	}
	return d.file.check()
}

// scrub verifies the checksums of the next blocks, so that damage is found while peers still have the records.
func (k *keeper) scrub(now time.Time) {
	n := 0
	_ = k.db.read(func(v view) error {
		return v.summaries(k.scrubbed+1, false, func(s summary) error {
			if _, err := v.block(s); err != nil {
				return err
			}
			if k.scrubbed, n = s.last, n+1; n == scrubBlocks {
				return errStop
			}
			return nil
		})
	})
	if n < scrubBlocks {
		k.scrubbed, k.scrubAt = 0, now.Add(scrubEvery)
	}
}

// refiller fills gaps, and backs off while nobody has the records.
type refiller struct {
	db      *DB
	sources Sources
	recent  uint64 // a record that the registry had at the previous step and the file did not
	tried   []Gap
	pause   time.Duration
	retryAt time.Time
}

func (r *refiller) step(ctx context.Context, now time.Time) {
	r.catchUp()
	d, gaps := r.db, r.db.wanted()
	if !slices.Equal(gaps, r.tried) {
		r.pause = 0
	} else if now.Before(r.retryAt) {
		return
	}
	if len(gaps) > 0 {
		peers := append([]Peer{{Name: "this node", Fetch: r.fromRegistry}}, r.sources.Peers()...)
		for _, gap := range gaps {
			if n := d.refill(ctx, gap, peers, d.cutoffNs(now)); n > 0 {
				d.o.Logger.Info("refilled the audit trail", "first", gap.Last-n+1, "last", gap.Last)
			}
		}
	}
	r.pause = min(max(2*r.pause, tick), maxRefillPause)
	r.tried, r.retryAt = d.wanted(), now.Add(r.pause)
}

// catchUp restores the end of the trail from the registry. An idle node would otherwise have no stored record against
// which to verify a peer's records. It leaves new records to the log for one step.
func (r *refiller) catchUp() {
	e := r.db.extent()
	last, waited := e.nearest(e.Last, true), r.recent
	next := r.sources.Recent(last, 1)
	if r.recent = 0; len(next) == 0 {
		return
	}
	if r.recent = next[0].Seq; waited > last {
		_ = r.db.Append(r.sources.Recent(last, core.MaxHistory)) // it has logged the error
	}
}

func (r *refiller) fromRegistry(_ context.Context, before uint64) ([]*core.Record, error) {
	records := r.sources.Recent(before-1-min(before-1, pageRecords), pageRecords)
	records = slices.DeleteFunc(slices.Clone(records), func(r *core.Record) bool { return r.Seq >= before })
	if n := len(records); n == 0 || records[n-1].Seq != before-1 { // the registry is still replaying its log
		return nil, nil
	}
	return records, nil
}
