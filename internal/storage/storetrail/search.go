package storetrail

import (
	"context"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// A search stops after maxReads reads, or with the first read that ends after searchFor.
const (
	maxReads  = 64
	searchFor = time.Second
)

// probeRecords is how many records one step of a bisection reads.
const probeRecords = 32

// span is a range of at most segmentRecords sequence numbers. It includes both ends.
type span struct{ first, last uint64 }

// Search is part of [auditquery.Source].
func (t *Trail) Search(ctx context.Context, q auditquery.Query) (page auditquery.Page, _ error) {
	if err := t.awaitStart(ctx); err != nil {
		return page, err
	}
	if err := t.skipLater(ctx, &q); err != nil {
		return page, err
	}
	t.mu.Lock()
	spans := t.index.plan(&q, maxReads+1)
	t.mu.Unlock()

	began := time.Now()
	for i, s := range spans {
		if i == maxReads || i > 0 && time.Since(began) > searchFor {
			return page, nil
		}
		reply, err := t.read(ctx, s.first-1, int(s.last-s.first+1)) //nolint:gosec // at most segmentRecords
		if err != nil {
			return page, err
		}
		if page.StoppedAt = s.last; q.Descending {
			page.StoppedAt = s.first
			slices.Reverse(reply.Records)
		}
		for _, r := range reply.Records {
			if r.Seq > s.last || !q.Matches(r) { // a read continues past missing records
				continue
			}
			if page.Records = append(page.Records, r); len(page.Records) == q.Limit {
				page.StoppedAt = r.Seq
				return page, nil
			}
		}
	}
	page.StoppedAt = 0
	return page, nil
}

// skipLater bisects the records that are not indexed yet, and ends q before an election with a fencing token above q.LastFence.
// A probe that finds no such election proves nothing, and only leaves more to read.
func (t *Trail) skipLater(ctx context.Context, q *auditquery.Query) error {
	// Only an election counts, because the report of a split brain can name a forged token.
	isLater := func(r *core.Record) bool { return core.EventKind(r.Kind) == core.EventElected && r.Fence > q.LastFence }
	t.mu.Lock()
	low, high := max(t.index.indexedTo, q.After), min(t.index.published, q.Before)
	t.mu.Unlock()
	for q.LastFence != 0 && high > low && high-low > segmentRecords {
		middle := low + (high-low)/2
		reply, err := t.read(ctx, middle, probeRecords)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(reply.Records, isLater); i >= 0 {
			q.Before, high = min(q.Before, reply.Records[i].Seq), middle
		} else {
			low = middle
		}
	}
	return nil
}

// plan returns the first n spans that q has to read, in the order of the search.
func (x *index) plan(q *auditquery.Query, n int) (spans []span) {
	if x.first == 0 || q.Before == 0 || q.After >= q.Before-1 {
		return nil
	}
	first, last := max(x.first, q.After+1), q.Before-1
	keys := q.Keys()
	for _, s := range x.segments {
		if s.last >= first && s.first <= last && s.mayMatch(q, &keys) {
			spans = append(spans, span{max(s.first, first), min(s.last, last)})
		}
	}

	// Records that are not indexed yet are all read.
	first, last = max(first, x.indexedTo+1), min(last, x.published)
	if most := uint64(n) * segmentRecords; q.Descending && last >= most { //nolint:gosec // n is positive
		first = max(first, last-most+1)
	}
	for i := 0; i < n && first <= last; i, first = i+1, first+segmentRecords {
		spans = append(spans, span{first, min(first+segmentRecords-1, last)})
	}
	if q.Descending {
		slices.Reverse(spans)
	}
	return spans[:min(n, len(spans))]
}
