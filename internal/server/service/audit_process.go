package service

import (
	"context"
	"math"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// Some records name only the session of their process; see [auditquery.HasOnlySession]. A search for a process looks up
// whose sessions those are. One request makes at most maxSessionLookups of these lookups. If they leave its page short,
// it searches again without the other processes' sessions, at most maxProcessSearches times in all.
const (
	maxSessionLookups  = 16
	maxProcessSearches = 3
)

// searchProcess is [Server.searchAudit] for a query that may name a process.
func (s *Server) searchProcess(ctx context.Context, q auditquery.Query) (auditquery.Page, auditquery.Extent, error) {
	q.OwnsSession = map[uint64]bool{}
	for searches := 1; ; searches++ {
		found, extent, err := s.searchAudit(ctx, q)
		if err != nil || q.Process == "" {
			return found, extent, err
		}
		page, err := s.withoutOtherProcesses(ctx, q, found)
		if err != nil || len(page.Records) == len(found.Records) || found.StoppedAt == 0 ||
			searches == maxProcessSearches || len(q.OwnsSession) == maxSessionLookups {
			return page, extent, err
		}
	}
}

// withoutOtherProcesses drops the records whose sessions belong to another process, and adds what it learns to
// q.OwnsSession. It ends the page early when the lookups are used up.
func (s *Server) withoutOtherProcesses(ctx context.Context, q auditquery.Query, found auditquery.Page) (page auditquery.Page, _ error) {
	page.StoppedAt = found.StoppedAt
	for _, r := range found.Records {
		if _, known := q.OwnsSession[r.Session]; !known && auditquery.HasOnlySession(r) {
			if len(q.OwnsSession) == maxSessionLookups {
				if page.StoppedAt = r.Seq - 1; q.Descending {
					page.StoppedAt = r.Seq + 1
				}
				break
			}
			process, err := s.processOfSession(ctx, r)
			if err != nil {
				return page, err
			}
			q.OwnsSession[r.Session] = process == q.Process
		}
		if q.Matches(r) {
			page.Records = append(page.Records, r)
		}
	}
	return page, nil
}

// processOfSession reads the process of a record's session from the end of that leadership, which usually follows at once,
// or from its election. It returns an empty name if one search in each direction finds neither.
func (s *Server) processOfSession(ctx context.Context, r *core.Record) (string, error) {
	ahead := auditquery.Query{
		After: r.Seq, Before: math.MaxUint64, SinceNs: math.MinInt64, UntilNs: math.MaxInt64, Limit: 1,
		Scope: r.Scope, Member: r.MemberId, NamedSession: r.Session,
	}
	back := ahead
	back.After, back.Before, back.Descending = 0, r.Seq, true
	for _, q := range []auditquery.Query{ahead, back} {
		page, _, err := s.searchAudit(ctx, q)
		if err != nil {
			return "", err
		}
		if len(page.Records) > 0 {
			return core.ProcessOf(page.Records[0]), nil
		}
	}
	return "", nil
}
