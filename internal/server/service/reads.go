package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxLeads is how many scopes of one session a paged response lists.
const maxLeads = 1000

// scopes reads one scope, or a part of all scopes if scope is empty. If led is true, a part has only
// scopes with a leader. It calls look while it holds the registry that the scopes were read from.
func (s *Server) scopes(scope string, p part, led bool, look func(g *registry.Registry, found []registry.ScopeStatus)) (found []registry.ScopeStatus, next *string, err error) {
	ids := []string{scope}
	if scope == "" {
		var all *registry.Listing
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { all = g.List() })
		ids, next = pageOf(all.IDs(p.after, p.size+1, led), p.size)
	}
	err = s.Read(func(g *registry.Registry, _ replica.Status) {
		for _, id := range ids {
			if status, known := g.Scope(id); known {
				found = append(found, status)
			}
		}
		look(g, found)
	})
	if err == nil && scope != "" && len(found) == 0 {
		err = errUnknownScope(scope)
	}
	for i := range found {
		if found[i].Led {
			found[i].Leader.ExpiresAtWall = s.o.Source.ExpiresAt(found[i].Leader.Session)
		}
	}
	return found, next, err
}

func errUnknownScope(scope string) error {
	return &core.Error{Code: core.CodeNotFound, Field: "scope", Message: "no scope " + scope + " is declared"}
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
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	return s.Barrier(ctx)
}

// prepareList is like prepareRead. A list of all scopes then waits for a seat, so nothing after it may block.
func (s *Server) prepareList(ctx context.Context, scope string, linearizable bool) error {
	if err := s.prepareRead(ctx, scope, linearizable); err != nil || scope != "" {
		return err
	}
	return bulk.Acquire(ctx, bulk.Lists)
}

// ListLeaders returns the token of each scope that has a leader. Like [Server.ListScopes], it leaves out a leader whose
// session has ended, even if the event of its expiry is still queued.
func (s *Server) ListLeaders(ctx context.Context, r *controlpb.ListLeadersRequest) (*controlpb.ListLeadersResponse, error) {
	err := s.prepareList(ctx, r.GetScope(), r.GetLinearizable())
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListLeadersResponse{GeneratedAt: timestamppb.Now()}
	answer.Tokens, answer.Next, err = list(ctx, r, answer, (*controlpb.LeadershipToken).GetScope, func(p part) (tokens []*controlpb.LeadershipToken, _ *string, _ error) {
		scopes, next, err := s.scopes(r.GetScope(), p, true, func(g *registry.Registry, _ []registry.ScopeStatus) {
			if p.first {
				answer.Revision = g.Revision()
			}
			answer.LastFence = g.LastFence() // from the last part, so that no token in the response is higher
		})
		for _, status := range scopes {
			if status.Led && !status.Orphaned {
				token := wire.TokenOf(status.Leader)
				tokens = append(tokens, token.Proto())
			}
		}
		return tokens, next, err
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// ListScopes returns the declared scopes.
func (s *Server) ListScopes(ctx context.Context, r *controlpb.ListScopesRequest) (*controlpb.ListScopesResponse, error) {
	err := s.prepareList(ctx, r.GetScope(), r.GetLinearizable())
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListScopesResponse{}
	answer.Scopes, answer.Next, err = list(ctx, r, answer, (*controlpb.Scope).GetId, func(p part) ([]*controlpb.Scope, *string, error) {
		var details []scopeDetails
		found, next, err := s.scopes(r.GetScope(), p, false, func(g *registry.Registry, found []registry.ScopeStatus) {
			if p.first {
				answer.Revision = g.Revision()
			}
			g.ExplainVacanciesAt(found, time.Now().UnixNano())
			details = detailsOf(g, found, s.newNodeLed(g))
		})
		return scopeProtos(found, details), next, err
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// ListSessions returns the live sessions.
func (s *Server) ListSessions(ctx context.Context, r *controlpb.ListSessionsRequest) (*controlpb.ListSessionsResponse, error) {
	if r.GetMemberId() != "" {
		if err := core.CheckMemberID("memberId", r.GetMemberId()); err != nil {
			return nil, err
		}
	}
	err := s.prepareList(ctx, "", r.GetLinearizable())
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListSessionsResponse{}
	id := func(s *controlpb.Session) string { return fmt.Sprint(s.Id) }
	answer.Sessions, answer.Next, err = list(ctx, r, answer, id, func(p part) ([]*controlpb.Session, *string, error) {
		return s.sessions(r.GetMemberId(), p, answer)
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// sessions reads a part of the sessions of one member, or of all members if member is empty. The first
// part also sets the revision and the cordoned members in answer.
func (s *Server) sessions(member string, p part, answer *controlpb.ListSessionsResponse) (sessions []*controlpb.Session, next *string, err error) {
	after, err := sessionCursor(p.after)
	if err != nil {
		return nil, nil, err
	}
	mostLeads := core.MaxLeads
	if p.paged {
		mostLeads = maxLeads
	}
	var found []registry.SessionStatus
	var leads [][]string
	err = s.Read(func(g *registry.Registry, _ replica.Status) {
		if p.first {
			answer.Revision = g.Revision()
		}
		if after == 0 {
			answer.Cordoned = g.Cordoned()
		}
		ids := g.SessionsOf(member) // cheap, because all waiting members ask for their own sessions at once
		if member == "" {
			ids = g.SessionsAfter(after, p.size+1)
		}
		from, _ := slices.BinarySearch(ids, after+1)
		ids, next = pageOf(ids[from:], p.size)
		for _, id := range ids {
			status, _ := g.Session(id)
			found, leads = append(found, status), append(leads, g.LedBy(id, mostLeads))
		}
	})
	for i, status := range found {
		sessions = append(sessions, wire.SessionProto(status, leads[i]))
	}
	return sessions, next, err
}

// sessionCursor parses the position in a list that is sorted by session id.
func sessionCursor(after string) (core.SessionID, error) {
	id, err := strconv.ParseUint(cmp.Or(after, "0"), 10, 64)
	if err != nil {
		return 0, core.Invalid("after", "invalid value %q; pass the value of next from the previous page", clip(after))
	}
	return core.SessionID(min(id, wire.MaxNumber)), nil
}
