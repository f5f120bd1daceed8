package auditdb

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

const (
	// One search looks at no more than maxSummaries summaries, and decodes no more than maxDecodes blocks.
	maxSummaries = 32_768
	maxDecodes   = 512
	// repairWait is how long a query waits for the records of a replaced file before it reports them as a gap.
	repairWait = time.Second
)

var _ auditquery.Source = (*DB)(nil)

// Extent reports which records are stored. After damage, a gap may include the first or the last record.
func (d *DB) Extent(ctx context.Context) (e auditquery.Extent, err error) {
	err = d.query(ctx, func(v view) (err error) {
		e = auditquery.Extent{First: v.extent.First, Last: v.extent.Last}
		for _, g := range v.extent.Gaps {
			e.Gaps = append(e.Gaps, auditquery.Gap(g))
		}
		e.FirstWallNs, err = v.oldestWallNs()
		return err
	})
	return e, err
}

// Search returns the stored records that match q, with a bounded amount of work. Damage is not an error: the records
// that it cost appear as gaps in later results of [DB.Extent].
func (d *DB) Search(ctx context.Context, q auditquery.Query) (p auditquery.Page, err error) {
	err = d.query(ctx, func(v view) (err error) {
		p, err = v.search(ctx, q)
		return err
	})
	return p, err
}

// query is [DB.read] for callers that can wait a moment for a repair.
func (d *DB) query(ctx context.Context, look func(view) error) (err error) {
	for range 2 { // the first attempt may find damage
		d.mu.RLock()
		s := d.copying
		d.mu.RUnlock()
		if s != nil {
			select {
			case <-s.done:
			case <-ctx.Done():
			case <-time.After(repairWait):
			}
		}
		if err = d.read(look); !errors.Is(err, errDamaged) {
			break
		}
	}
	return err
}

func (v view) search(ctx context.Context, q auditquery.Query) (p auditquery.Page, err error) {
	if q.Before == 0 || q.After >= q.Before-1 {
		return p, nil
	}
	start := q.After + 1
	if q.Descending {
		start = q.Before - 1
	}
	keys := q.Keys()
	summaries, decodes := 0, 0
	err = v.summaries(start, q.Descending, func(s summary) error {
		if s.first >= q.Before || s.last <= q.After {
			return errStop
		}
		if s.maxWallNs >= q.SinceNs && s.minWallNs < q.UntilNs && s.mayMatch(&keys) {
			records, err := v.records(s)
			if decodes++; err != nil {
				return err
			}
			if q.Descending {
				slices.Reverse(records)
			}
			for _, r := range records {
				if !q.Matches(r) {
					continue
				}
				if p.Records = append(p.Records, r); len(p.Records) >= q.Limit {
					p.StoppedAt = r.Seq
					return errStop
				}
			}
		}
		if summaries++; summaries < maxSummaries && decodes < maxDecodes {
			return ctx.Err()
		}
		if p.StoppedAt = min(s.last, q.Before-1); q.Descending {
			p.StoppedAt = max(s.first, q.After+1)
		}
		return errStop
	})
	return p, err
}
