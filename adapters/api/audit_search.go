package api

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/audit/auditquery"
)

// maxSearches is how many searches of the stored audit trail run at once. Further ones wait.
const maxSearches = 2

// searchAudit searches the whole trail. The registry's history has the newest records, some of which are not stored
// yet. Older records come from the stored trail.
func (s *Server) searchAudit(ctx context.Context, q auditquery.Query) (auditquery.Page, auditquery.Extent, error) {
	var page auditquery.Page
	var extent auditquery.Extent
	err := s.read(func(g *registry.Registry, _ replica.Status) { page, extent = searchHistory(g.History(), q) })
	if err != nil || s.o.Audit == nil || extent.First <= 1 {
		return page, extent, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.o.Window, core.Refuse(core.CodeUnavailable,
		"the stored audit trail could not be read within %v; retry, or ask another node", s.o.Window))
	defer cancel()

	if q.Before = min(q.Before, extent.First); q.After < q.Before && q.After+1 < q.Before {
		if page, err = s.addStored(ctx, q, page); err != nil {
			return page, extent, s.unreadable(ctx, err)
		}
	}
	stored, err := s.o.Audit.Extent(ctx) // after the search, which may have found damage
	if err != nil {
		return page, extent, s.unreadable(ctx, err)
	}
	return page, joinExtents(stored, extent), nil
}

// searchHistory searches the records that the registry has in memory. If it has none, the extent begins with the next
// record.
func searchHistory(h *registry.History, q auditquery.Query) (page auditquery.Page, extent auditquery.Extent) {
	all := h.Records()
	if len(all) == 0 {
		last, _ := h.Head()
		return page, auditquery.Extent{First: last + 1, Last: last}
	}
	extent = auditquery.Extent{First: h.First().Seq, Last: h.Last().Seq, FirstWallNs: h.First().WallNs}
	if q.After >= extent.First {
		all, _ = h.AfterSeq(q.After, len(all))
	}
	for i := range all {
		r := all[i]
		if q.Descending {
			r = all[len(all)-1-i]
		}
		if !q.Matches(r) {
			continue
		}
		if len(page.Records) == q.Limit {
			page.StoppedAt = page.Records[q.Limit-1].Seq
			break
		}
		page.Records = append(page.Records, r)
	}
	return page, extent
}

// addStored combines the result of q on the stored trail with recent, which is the result on the newer records.
func (s *Server) addStored(ctx context.Context, q auditquery.Query, recent auditquery.Page) (auditquery.Page, error) {
	if q.Descending {
		if q.Limit -= len(recent.Records); q.Limit == 0 {
			recent.StoppedAt = recent.Records[len(recent.Records)-1].Seq
			return recent, nil
		}
	}
	select {
	case s.searching <- struct{}{}:
		defer func() { <-s.searching }()
	case <-ctx.Done():
		return recent, ctx.Err()
	}
	page, err := s.o.Audit.Search(ctx, q)
	switch {
	case err != nil:
	case q.Descending:
		page.Records = append(recent.Records, page.Records...)
	case page.StoppedAt == 0:
		page.Records, page.StoppedAt = append(page.Records, recent.Records...), recent.StoppedAt
		if len(page.Records) > q.Limit {
			page.Records, page.StoppedAt = page.Records[:q.Limit], page.Records[q.Limit-1].Seq
		}
	}
	return page, err
}

// joinExtents puts the stored records that are older than the history before it.
func joinExtents(stored, history auditquery.Extent) auditquery.Extent {
	if stored.First == 0 || stored.First >= history.First {
		return history
	}
	all := auditquery.Extent{First: stored.First, FirstWallNs: stored.FirstWallNs, Last: history.Last}
	for _, g := range stored.Gaps {
		if g.First < history.First {
			all.Gaps = append(all.Gaps, auditquery.Gap{First: g.First, Last: min(g.Last, history.First-1)})
		}
	}
	if n := len(all.Gaps); n > 0 && all.Gaps[n-1].Last == stored.Last {
		all.Gaps[n-1].Last = history.First - 1
	} else if stored.Last+1 < history.First {
		all.Gaps = append(all.Gaps, auditquery.Gap{First: stored.Last + 1, Last: history.First - 1})
	}
	return all
}

// unreadable is the refusal of a failed read. The cause goes only to the log, since it may name files and servers.
func (s *Server) unreadable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.o.Logger.Warn("cannot read the stored audit trail", "error", err)
	return core.Refuse(core.CodeUnavailable, "the stored audit trail cannot be read; retry, ask another node, or see this node's log")
}
