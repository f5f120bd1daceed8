package api

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Bounds of answers.
const (
	DefaultAuditRecords = 100
	MaxAuditRecords     = 1000
	// A page has at most maxPage items and pageBytes, encoded: half of what gRPC clients take by
	// default. What members declare about themselves could fill any message.
	maxPage   = 1000
	pageBytes = 2 << 20
	// maxLeads bounds the scopes that are told of one session.
	maxLeads = 1000
)

// pageOf takes the first page off a list that may have more. next is the last id on it; nil: nothing
// follows.
func pageOf[ID any](ids []ID) (page []ID, next *string) {
	if len(ids) <= maxPage {
		return ids, nil
	}
	return ids[:maxPage], new(fmt.Sprint(ids[maxPage-1]))
}

// fit ends a page sooner if one answer cannot hold it.
func fit[M proto.Message](page []M, next *string, id func(M) string) ([]M, *string) {
	size := 0
	for i, m := range page {
		if size += proto.Size(m); size > pageBytes && i > 0 {
			return page[:i], new(id(page[i-1]))
		}
	}
	return page, next
}

// scopesRequest asks for one scope, or for a page of all.
type scopesRequest interface {
	GetScope() string
	GetLinearizable() bool
	GetAfter() string
}

// scopes describes what r asks for; with led, a page has only scopes with a leader. look is called
// with the registry that they are of.
func (s *Server) scopes(ctx context.Context, r scopesRequest, led bool, look func(g *registry.Registry, found []registry.ScopeStatus)) (found []registry.ScopeStatus, next *string, err error) {
	if err := s.prepareRead(ctx, r.GetScope(), r.GetLinearizable()); err != nil {
		return nil, nil, err
	}
	ids := []string{r.GetScope()}
	if r.GetScope() == "" {
		var all *registry.Listing
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { all = g.List() })
		ids, next = pageOf(all.IDs(r.GetAfter(), maxPage+1, led))
	}
	err = s.read(func(g *registry.Registry, st replica.Status) {
		for _, id := range ids {
			if status, known := g.Scope(id); known {
				found = append(found, status)
			}
		}
		look(g, found)
	})
	if err == nil && r.GetScope() != "" && len(found) == 0 {
		err = &core.Error{Code: core.CodeNotFound, Field: "scope", Message: "no scope " + r.GetScope() + " is declared"}
	}
	for i := range found {
		if found[i].Led {
			found[i].Leader.ExpiresAtWall = s.o.Source.ExpiresAt(found[i].Leader.Session)
		}
	}
	return found, next, err
}

// prepareRead checks a scope, empty meaning all, and waits as long as the read has to.
func (s *Server) prepareRead(ctx context.Context, scope string, linearizable bool) error {
	if scope != "" {
		if err := core.ParseScopeID(scope); err != nil {
			return err
		}
	}
	if !linearizable {
		return nil
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	return s.barrier(ctx)
}

// ListLeaders tells who leads.
func (s *Server) ListLeaders(ctx context.Context, r *controlpb.ListLeadersRequest) (*controlpb.ListLeadersResponse, error) {
	answer := &controlpb.ListLeadersResponse{GeneratedAt: timestamppb.Now()}
	scopes, next, err := s.scopes(ctx, r, true, func(g *registry.Registry, _ []registry.ScopeStatus) {
		answer.Revision, answer.LastFence = g.Revision(), g.LastFence()
	})
	if err != nil {
		return nil, err
	}
	for _, status := range scopes {
		if status.Led {
			token := wire.TokenOf(status.Leader)
			answer.Tokens = append(answer.Tokens, token.Proto())
		}
	}
	answer.Tokens, answer.Next = fit(answer.Tokens, next, (*controlpb.LeadershipToken).GetScope)
	return answer, nil
}

// ListScopes tells which scopes there are.
func (s *Server) ListScopes(ctx context.Context, r *controlpb.ListScopesRequest) (*controlpb.ListScopesResponse, error) {
	answer := &controlpb.ListScopesResponse{}
	scopes, next, err := s.scopes(ctx, r, false, func(g *registry.Registry, found []registry.ScopeStatus) {
		answer.Revision = g.Revision()
		g.ExplainVacancies(found)
	})
	if err != nil {
		return nil, err
	}
	for _, status := range scopes {
		answer.Scopes = append(answer.Scopes, wire.ScopeProto(status))
	}
	answer.Scopes, answer.Next = fit(answer.Scopes, next, (*controlpb.Scope).GetId)
	return answer, nil
}

// ListSessions tells of live sessions.
func (s *Server) ListSessions(ctx context.Context, r *controlpb.ListSessionsRequest) (*controlpb.ListSessionsResponse, error) {
	if r.GetMemberId() != "" {
		if err := core.CheckMemberID("memberId", r.GetMemberId()); err != nil {
			return nil, err
		}
	}
	after, err := strconv.ParseUint(cmp.Or(r.GetAfter(), "0"), 10, 64)
	if err != nil {
		return nil, core.Invalid("after", "%q is not the next of a page", r.GetAfter())
	}
	if err := s.prepareRead(ctx, "", r.GetLinearizable()); err != nil {
		return nil, err
	}
	answer := &controlpb.ListSessionsResponse{}
	var sessions []registry.SessionStatus
	var leads [][]string
	err = s.read(func(g *registry.Registry, st replica.Status) {
		if answer.Revision = g.Revision(); after == 0 {
			answer.Cordoned = g.Cordoned()
		}
		ids := g.SessionsOf(r.GetMemberId()) // members that wait ask for their own, all at once
		if r.GetMemberId() == "" {
			ids, answer.Next = pageOf(g.SessionsAfter(core.SessionID(after), maxPage+1))
		}
		for _, id := range ids {
			if uint64(id) > after {
				status, _ := g.Session(id)
				sessions, leads = append(sessions, status), append(leads, g.LedBy(id, maxLeads))
			}
		}
	})
	if err != nil {
		return nil, err
	}
	for i, status := range sessions {
		answer.Sessions = append(answer.Sessions, wire.SessionProto(status, leads[i]))
	}
	answer.Sessions, answer.Next = fit(answer.Sessions, answer.Next, func(s *controlpb.Session) string { return fmt.Sprint(s.Id) })
	return answer, nil
}

// ReadAudit tells records of the audit trail, oldest first.
func (s *Server) ReadAudit(ctx context.Context, r *controlpb.ReadAuditRequest) (*controlpb.ReadAuditResponse, error) {
	err := s.prepareRead(ctx, r.GetScope(), false)
	if err != nil {
		return nil, err
	}
	limit := DefaultAuditRecords
	if r.Limit != nil {
		limit = int(r.GetLimit())
	}
	if limit < 1 || limit > MaxAuditRecords {
		return nil, core.Invalid("limit", "%d; want 1 to %d", limit, MaxAuditRecords)
	}
	var records []*core.Record
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		switch err = st.Doubt(); {
		case err != nil:
		case r.After != nil:
			records, err = following(g.History(), r.GetAfter(), r.GetScope(), limit)
		default:
			records = newest(g.History(), r.GetScope(), limit)
		}
	})
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ReadAuditResponse{}
	for _, r := range records {
		answer.Records = append(answer.Records, wire.AuditRecordProto(r))
	}
	return answer, nil
}

// following copies the records, since the history moves on behind the lock.
func following(h *registry.History, after uint64, scope string, limit int) ([]*core.Record, error) {
	all, kept := h.AfterSeq(after, h.Len())
	if !kept {
		return nil, &core.Error{Code: core.CodeTooOld, Field: "after", Message: fmt.Sprintf(
			"records up to %d are no longer kept in memory; the oldest is %d", after, h.First().GetSeq())}
	}
	var records []*core.Record
	size := 0
	for _, r := range all {
		if scope != "" && r.Scope != scope {
			continue
		}
		if size += sizeOf(r); len(records) == limit || size > pageBytes {
			break
		}
		records = append(records, r)
	}
	return records, nil
}

// newest copies the last records, oldest of them first.
func newest(h *registry.History, scope string, limit int) []*core.Record {
	all := h.Records()
	records := make([]*core.Record, limit)
	n, size := limit, 0
	for i := len(all) - 1; i >= 0 && n > 0; i-- {
		if scope != "" && all[i].Scope != scope {
			continue
		}
		if size += sizeOf(all[i]); size > pageBytes {
			break
		}
		n--
		records[n] = all[i]
	}
	return records[n:]
}

// sizeOf is about the size of a record in an answer, where its hashes are text.
func sizeOf(r *core.Record) int { return proto.Size(r) + 128 }
