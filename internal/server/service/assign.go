package service

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Assign places scopes for a coordinator, or removes assignments for an operator.
func (s *Server) Assign(ctx context.Context, r *controlpb.AssignRequest) (*controlpb.AssignResponse, error) {
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	c, err := wire.AssignCommand(r)
	if err != nil {
		return nil, err
	}
	ctx = s.asCoordinator(ctx, r.GetCoordinatorScope())
	if err := s.prepareAssign(ctx, c.GetAssign()); err != nil {
		return nil, err
	}
	result, err := s.Execute(ctx, access.CallerFrom(ctx), c)
	if core.Code(result.GetCode()) == core.CodeStale {
		stale := &core.StaleError{Scope: r.GetCoordinatorScope(), Fence: r.GetFenceToken(), Required: result.GetFence()}
		return nil, &Refusal{Problem: core.AsRefusal(err), Stale: stale}
	}
	return &controlpb.AssignResponse{Revision: result.GetRevision(), Changed: result.GetChanged(), Unmet: result.GetUnmet()}, err
}

// prepareAssign checks the caller's rights, and adds the members that the request leaves out. The registry checks the
// coordinator's leadership.
func (s *Server) prepareAssign(ctx context.Context, a *logpb.Assign) error {
	if a.Coordinator == nil {
		return access.CallerFrom(ctx).MayOperate()
	}
	caller, err := member(ctx)
	if err == nil {
		err = s.actAs(caller, caller.Member)
	}
	if err != nil {
		return err
	}
	a.Coordinator.MemberId = caller.Member
	scopes := make([]string, len(a.Assignments))
	for i, to := range a.Assignments {
		scopes[i] = to.Scope
	}
	err = s.checkCaughtUp(ctx, func() error { return caller.MayAssign(s.specOf(a.Coordinator.Scope), scopes) })
	if err != nil {
		return err
	}
	return s.checkCaughtUp(ctx, func() (err error) {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { err = addMembers(g, a) })
		return err
	})
}

// asCoordinator lets a tool in direct mode act for the leader of a scope. No credential names a member there, so only
// the fencing token decides.
func (s *Server) asCoordinator(ctx context.Context, scope string) context.Context {
	caller := access.CallerFrom(ctx)
	if s.o.Cluster != core.DirectCluster || scope == "" || caller.Member != "" || caller.Role != access.RoleAdmin {
		return ctx
	}
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		token, _ := g.Token(scope)
		caller.Member = cmp.Or(token.LeaderID, "nobody")
	})
	return access.WithCaller(ctx, caller)
}

// checkCaughtUp calls check, and calls it again with an up-to-date copy of the registry if it fails.
func (s *Server) checkCaughtUp(ctx context.Context, check func() error) error {
	if check() == nil {
		return nil
	}
	if err := s.Barrier(ctx); err != nil {
		return err
	}
	return check()
}

// specOf returns the specification of a scope, or what its id implies if it is not declared.
func (s *Server) specOf(scope string) (spec *logpb.ScopeSpec) {
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		status, _ := g.Scope(scope)
		spec = status.Spec
	})
	if spec == nil {
		spec = &logpb.ScopeSpec{Id: scope}
		_ = core.CompleteSpec(spec) // the id was checked
	}
	return spec
}

// addMembers adds the member to each assignment that names only a process.
func addMembers(g *registry.Registry, a *logpb.Assign) error {
	var owners processOwners
	for _, to := range a.Assignments {
		if to.MemberId != "" || to.Process == "" {
			continue
		}
		if owners == nil {
			owners = liveOwners(g)
		}
		member, err := owners.of("placements.process", to.Process)
		if err != nil && !leadershipEnded(g, a.Coordinator) {
			return err
		}
		// A stale coordinator often names processes that are gone. The registry will refuse it for being stale, whichever
		// member the command names.
		if to.MemberId = member; err != nil {
			to.MemberId = a.Coordinator.MemberId
		}
	}
	return nil
}

// leadershipEnded reports whether a fencing token was issued and does not lead the scope, so that it never will.
func leadershipEnded(g *registry.Registry, c *logpb.Coordinator) bool {
	t, _ := g.Token(c.Scope)
	return c.Fence <= g.LastFence() && c.Fence != t.Fence
}

// ListAssignments returns the assignments, and why they are not met.
func (s *Server) ListAssignments(ctx context.Context, r *controlpb.ListAssignmentsRequest) (*controlpb.ListAssignmentsResponse, error) {
	err := s.preparePatternRead(ctx, r.GetScope(), r.GetLinearizable())
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListAssignmentsResponse{}
	read := func(p part) ([]*controlpb.Assignment, *string, error) { return s.assignments(r, p, answer) }
	if answer.Assignments, answer.Next, err = list(ctx, r, answer, (*controlpb.Assignment).GetScope, read); err != nil {
		return nil, err
	}
	return answer, nil
}

// assignments reads a part of the assignments that r asks for. The first part also sets the revision in answer.
func (s *Server) assignments(r *controlpb.ListAssignmentsRequest, p part, answer *controlpb.ListAssignmentsResponse) (all []*controlpb.Assignment, next *string, err error) {
	sel := selection{ids: []string{r.GetScope()}}
	if r.GetScope() == "" || strings.HasSuffix(r.GetScope(), "*") {
		sel = s.selectPart(p, func(g *registry.Registry) func(string, int) []string {
			scopes := g.List()
			return func(after string, n int) []string {
				return sorted(scopes, &s.sortedScopes).Assigned(registry.AssignmentQuery{Pattern: r.GetScope(), After: after, Limit: n, Unmet: r.GetUnmet()})
			}
		})
	}
	found := make([]registry.AssignmentStatus, 0, len(sel.ids))
	err = inSlices(s.Read, sel.items(p, &answer.Revision), func(g *registry.Registry) func(string) int {
		now := time.Now().UnixNano()
		return func(id string) int {
			a, assigned := g.Assignment(id, now)
			if assigned && id > p.after && (a.Unmet != "" || !r.GetUnmet()) {
				scope, _ := g.Scope(id)
				a.Led = a.Led && !scope.Orphaned
				found = append(found, a)
			}
			return a.Assignees
		}
	})
	for _, a := range found {
		all = append(all, assignmentProto(a))
	}
	return all, sel.next, err
}

// preparePatternRead is like prepareList, and also accepts a pattern of scopes.
func (s *Server) preparePatternRead(ctx context.Context, pattern string, linearizable bool) error {
	if pattern != "" {
		if err := core.CheckScopePattern(pattern); err != nil {
			return err
		}
	}
	if strings.HasSuffix(pattern, "*") {
		pattern = ""
	}
	return s.prepareList(ctx, pattern, linearizable)
}

func assignmentProto(a registry.AssignmentStatus) *controlpb.Assignment {
	to := a.Assigned
	p := &controlpb.Assignment{
		Scope: a.Scope, Process: to.GetProcess(), MemberId: to.GetMemberId(), AssignedAt: timestamppb.New(time.Unix(0, to.GetSinceNs())),
		CoordinatorScope: to.GetCoordinator().GetScope(), CoordinatorFence: to.GetCoordinator().GetFence(),
		Met: a.Unmet == "", Reason: string(a.Unmet), Detail: explain.DescribeObstacle(a.Unmet),
	}
	if !p.Met {
		p.UnmetSince = timestamppb.New(time.Unix(0, max(to.GetSinceNs(), to.GetLostNs(), a.Leader.IssuedAtWall)))
	}
	if a.Led {
		p.LeaderId, p.LeaderProcess = a.Leader.LeaderID, core.ProcessName(a.Leader.Process, a.Leader.Session)
	}
	return p
}
