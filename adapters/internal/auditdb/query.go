package auditdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

const (
	// One query looks at no more than maxSummaries summaries, and decodes no more than maxDecodes blocks.
	maxSummaries = 32_768
	maxDecodes   = 128
	// repairWait is how long a query waits for the records of a replaced file before it reports them as a gap.
	repairWait = 2 * time.Second
)

// Query selects records.
type Query struct {
	// After and Before select the records with After < Seq < Before. If Before is 0, there is no upper bound.
	After, Before uint64
	// Newest searches backwards, and so returns the newest matches.
	Newest bool
	// Scope, Member and CorrelationID must match exactly unless they are empty.
	Scope, Member, CorrelationID string
	// Since and Until select the records with Since <= time < Until. A zero time is no bound.
	Since, Until time.Time
	// Limit is the most records to return. It must be positive.
	Limit int
	// MaxBytes bounds the encoded size of the records, unless it is 0. The first match is always returned.
	MaxBytes int
}

// Answer is the result of a [Query].
type Answer struct {
	// Records are the matches, oldest first.
	Records []*core.Record
	// Next is 0 if the whole range was searched. Otherwise the search stopped at a limit, possibly without a match. To
	// continue, set [Query.After] to Next, or [Query.Before] if [Query.Newest] is set.
	Next uint64
	Extent
}

// Matches reports whether a record satisfies all conditions of the query.
func (q Query) Matches(r *core.Record) bool {
	return r.Seq > q.After && (q.Before == 0 || r.Seq < q.Before) &&
		(q.Scope == "" || r.Scope == q.Scope) && (q.Member == "" || r.MemberId == q.Member) &&
		(q.CorrelationID == "" || r.CorrelationId == q.CorrelationID) && q.overlaps(r.WallNs, r.WallNs)
}

func (q Query) overlaps(minWallNs, maxWallNs int64) bool {
	return (q.Since.IsZero() || !time.Unix(0, maxWallNs).Before(q.Since)) && (q.Until.IsZero() || time.Unix(0, minWallNs).Before(q.Until))
}

// Query searches the trail, with a bounded amount of work. Damage is not an error: lost records appear as gaps.
func (d *DB) Query(ctx context.Context, q Query) (a Answer, err error) {
	if q.Limit < 1 {
		return a, fmt.Errorf("invalid limit %d; want at least 1", q.Limit)
	}
	for range 2 { // the first attempt may find damage
		d.awaitRepair(ctx)
		err = d.read(func(v view) (err error) {
			a, err = v.search(ctx, q)
			return err
		})
		if !errors.Is(err, errDamaged) {
			break
		}
	}
	return a, err
}

func (d *DB) awaitRepair(ctx context.Context) {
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
}

func (v view) search(ctx context.Context, q Query) (Answer, error) {
	a := Answer{Extent: v.extent}
	low, high := q.After+1, min(q.Before-1, v.extent.Last) // a Before of 0 wraps to the highest number
	if q.After >= high {
		return a, nil
	}
	start := low
	if q.Newest {
		start = high
	}
	wanted := terms(nil, q.Scope, q.Member, q.CorrelationID)
	var searched uint64 // the last record that was dealt with
	var summaries, decodes, size int
	stop := func() error {
		a.Next = searched
		return errStop
	}
	err := v.summaries(start, q.Newest, func(s summary) error {
		if s.first > high || s.last < low {
			return errStop
		}
		if summaries++; summaries > maxSummaries || decodes == maxDecodes {
			return stop()
		}
		if q.overlaps(s.minWallNs, s.maxWallNs) && !slices.ContainsFunc(wanted, func(t uint32) bool { return !s.has(t) }) {
			records, err := v.records(s)
			if decodes++; err != nil {
				return err
			}
			if q.Newest {
				slices.Reverse(records)
			}
			for _, r := range records {
				if !q.Matches(r) {
					continue
				}
				if size += proto.Size(r); len(a.Records) > 0 && q.MaxBytes > 0 && size > q.MaxBytes {
					return stop()
				}
				if a.Records, searched = append(a.Records, r), r.Seq; len(a.Records) == q.Limit {
					return stop()
				}
			}
		}
		if searched = s.last; q.Newest {
			searched = s.first
		}
		return ctx.Err()
	})
	if q.Newest {
		slices.Reverse(a.Records)
	}
	return a, err
}
