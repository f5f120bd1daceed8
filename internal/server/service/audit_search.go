package service

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/system/bulk"
)

// maxSearches is how many searches of the stored audit trail run at once. Further ones wait.
const maxSearches = 2

// searchAudit searches the whole trail. The registry's history has the newest records, some of which are not stored
// yet. Older records come from the stored trail.
func (s *Server) searchAudit(ctx context.Context, q auditquery.Query) (auditquery.Page, auditquery.Extent, error) {
	var page auditquery.Page
	var extent auditquery.Extent
	if err := bulk.Acquire(ctx, bulk.Lists); err != nil {
		return page, extent, err
	}
	var recent []*core.Record
	err := s.Read(func(g *registry.Registry, _ replica.Status) { recent, extent = auditquery.Recent(g.History(), q) })
	page = auditquery.Search(recent, q)
	if bulk.Release(ctx); err != nil || s.o.Audit == nil || extent.First <= 1 {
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
	return page, auditquery.JoinExtents(stored, extent), nil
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

// unreadable is the refusal of a failed read. The cause goes only to the log, since it may name files and servers.
func (s *Server) unreadable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.o.Logger.Warn("cannot read the stored audit trail", "error", err)
	return core.Refuse(core.CodeUnavailable, "the stored audit trail cannot be read; retry, ask another node, or see this node's log")
}
