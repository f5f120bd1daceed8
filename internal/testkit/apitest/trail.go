package apitest

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// Trail is a stored audit trail that examines at most 500 records in one search.
type Trail struct {
	Records  []*core.Record
	Err      error // is returned by each search
	Searches atomic.Int64
}

// Extent is part of [auditquery.Source].
func (s *Trail) Extent(context.Context) (auditquery.Extent, error) {
	e := auditquery.Extent{First: s.Records[0].Seq, FirstWallNs: s.Records[0].WallNs, Last: s.Records[0].Seq}
	for _, r := range s.Records {
		if r.Seq > e.Last+1 {
			e.Gaps = append(e.Gaps, auditquery.Gap{First: e.Last + 1, Last: r.Seq - 1})
		}
		e.Last = r.Seq
	}
	return e, nil
}

// Search is part of [auditquery.Source].
func (s *Trail) Search(_ context.Context, q auditquery.Query) (page auditquery.Page, _ error) {
	s.Searches.Add(1)
	records := slices.DeleteFunc(slices.Clone(s.Records), func(r *core.Record) bool { return r.Seq <= q.After || r.Seq >= q.Before })
	if q.Descending {
		slices.Reverse(records)
	}
	for i, r := range records {
		if q.Matches(r) {
			page.Records = append(page.Records, r)
		}
		if i == 500 || len(page.Records) == q.Limit {
			page.StoppedAt = r.Seq
			break
		}
	}
	return page, s.Err
}
