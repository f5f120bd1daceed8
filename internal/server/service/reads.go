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

// expiries returns a function that sets the end of a token. It asks the node once for each session.
func (s *Server) expiries() func(*core.Token) {
	known := map[core.SessionID]int64{}
	return func(t *core.Token) {
		if _, asked := known[t.Session]; !asked {
			known[t.Session] = s.o.Source.ExpiresAt(t.Session)
		}
		t.ExpiresAtWall = known[t.Session]
	}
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
	answer.Tokens, answer.Next, err = list(ctx, r, answer, (*controlpb.LeadershipToken).GetScope, func(p part) ([]*controlpb.LeadershipToken, *string, error) {
		return s.leaders(r.GetScope(), p, answer)
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// leaders reads the leader of one scope, or a part of all leaders if scope is empty. The part shows one revision. It also sets the
// revision and the last fence in answer.
func (s *Server) leaders(scope string, p part, answer *controlpb.ListLeadersResponse) (tokens []*controlpb.LeadershipToken, next *string, err error) {
	var all *registry.Listing
	var one registry.ScopeStatus
	err = s.Read(func(g *registry.Registry, _ replica.Status) {
		if p.first {
			answer.Revision = g.Revision()
		}
		answer.LastFence = g.LastFence() // from the last part, so that no token in the response is higher
		if one, _ = g.Scope(scope); scope == "" {
			all = g.List()
		}
	})
	var found []core.Token
	switch {
	case err != nil:
		return nil, nil, err
	case all != nil:
		if found = sorted(all, &s.sortedScopes).Leaders(p.after, p.size+1); len(found) > p.size {
			found, next = found[:p.size], new(found[p.size-1].Scope)
		}
	case one.Spec == nil:
		return nil, nil, errUnknownScope(scope)
	case one.Led && !one.Orphaned:
		found = []core.Token{one.Leader}
	}
	setExpiry := s.expiries()
	for i := range found {
		setExpiry(&found[i])
		token := wire.TokenOf(found[i])
		tokens = append(tokens, token.Proto())
	}
	return tokens, next, nil
}

// ListScopes returns the declared scopes.
func (s *Server) ListScopes(ctx context.Context, r *controlpb.ListScopesRequest) (*controlpb.ListScopesResponse, error) {
	err := s.prepareList(ctx, r.GetScope(), r.GetLinearizable())
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListScopesResponse{}
	answer.Scopes, answer.Next, err = list(ctx, r, answer, (*controlpb.Scope).GetId, func(p part) ([]*controlpb.Scope, *string, error) {
		return s.scopes(r.GetScope(), p, answer)
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// scopes reads one scope, or a part of all scopes if scope is empty. The first part also sets the revision in answer.
func (s *Server) scopes(scope string, p part, answer *controlpb.ListScopesResponse) (scopes []*controlpb.Scope, next *string, err error) {
	sel := selection{ids: []string{scope}}
	if scope == "" {
		sel = s.selectPart(p, func(g *registry.Registry) func(string, int) []string {
			all := g.List()
			return func(after string, n int) []string { return sorted(all, &s.sortedScopes).IDs(after, n, false) }
		})
	}
	size := min(len(sel.ids), MaxSlice)
	found, details := make([]registry.ScopeStatus, 0, size), make([]scopeDetails, 0, size)
	setExpiry := s.expiries()
	readAndConvert := func(f func(*registry.Registry, replica.Status)) error {
		found, details = found[:0], details[:0]
		err := s.Read(f)
		for i := range found {
			if found[i].Led {
				setExpiry(&found[i].Leader)
			}
		}
		scopes = append(scopes, scopeProtos(found, details)...)
		return err
	}
	err = inSlices(readAndConvert, sel.items(p, &answer.Revision), func(g *registry.Registry) func(string) int {
		now := time.Now().UnixNano()
		explainVacancy, nodes := g.VacancyExplainer(now), s.nodeSessions(g)
		return func(id string) int {
			status, known := g.Scope(id)
			if !known {
				return 0
			}
			found = append(found, status)
			last := len(found) - 1
			explainVacancy(&found[last])
			details = append(details, detailsOf(g, found[last], nodes, now))
			return len(status.Rests) + details[last].assignment.Assignees
		}
	})
	if err == nil && scope != "" && len(scopes) == 0 {
		err = errUnknownScope(scope)
	}
	return scopes, sel.next, err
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
	selectIDs := func(g *registry.Registry) []core.SessionID {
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
		return slices.Clone(ids)
	}
	err = inSlices(s.Read, selectIDs, func(g *registry.Registry) func(core.SessionID) int {
		return func(id core.SessionID) int {
			status, live := g.Session(id)
			if live {
				found, leads = append(found, status), append(leads, g.LedBy(id, mostLeads))
			}
			return status.Led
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
