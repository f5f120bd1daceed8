package api

import (
	"context"
	"slices"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// admit is where every call comes in, before its request is read. It counts the call, and returns a context that says
// who calls. An open endpoint takes everybody for an anonymous reader.
func (s *Server) admit(ctx context.Context, shown access.Evidence, open bool) (context.Context, error) {
	if !open {
		caller, err := s.o.Gate.Admit(ctx, shown)
		return access.WithCaller(ctx, caller), err
	}
	anyone := access.Anonymous(shown.Remote)
	anyone.Role = access.RoleRead
	return access.WithCaller(ctx, anyone), s.o.Gate.Limiter.Request(anyone)
}

// admitStream counts a stream as its caller's, until release.
func (s *Server) admitStream(ctx context.Context, api string) (release func(), err error) {
	if release, err = s.o.Gate.Limiter.Stream(callerOf(ctx)); err != nil {
		s.o.Metrics.StreamRefused(api)
	}
	return release, err
}

// whileValid ends with the caller's credential, which a stream must not outlast.
func whileValid(ctx context.Context) (context.Context, context.CancelFunc) {
	if until := callerOf(ctx).Expires; !until.IsZero() {
		return context.WithDeadlineCause(ctx, until, errExpired)
	}
	return context.WithCancel(ctx)
}

// callerOf is who calls. Without an interceptor that found out, it is nobody.
func callerOf(ctx context.Context) access.Caller {
	c, _ := access.CallerFrom(ctx)
	return c
}

// member is the caller, who must be a member.
func member(ctx context.Context) (access.Caller, error) {
	c := callerOf(ctx)
	if c.Member == "" {
		return c, &access.Denied{Unauthenticated: c.Name == "" || c.Anonymous, Want: string(access.RoleMember), Have: string(c.Role),
			Message: "this is for members; call with a credential that has the role mesh.member and names a member"}
	}
	return c, nil
}

// actAs refuses whoever is not the member. The members of the cluster's own nodes are
// nobody's from outside, whatever a credential says: their process holds them.
func (s *Server) actAs(c access.Caller, memberID string) error {
	node := slices.Contains(s.o.Reserved, memberID)
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		_, added := g.Node(memberID)
		node = node || added
	})
	if node {
		return &access.Denied{Want: "a member id of your own", Have: c.Member, Message: "member " + memberID + " is a node of this cluster, and only that node's own process acts as it"}
	}
	return c.MayActAs(memberID)
}

// mayOpen holds an opening against who asks for it.
func (s *Server) mayOpen(c access.Caller, o *logpb.OpenSession) error {
	if err := core.CheckMemberID("memberId", o.GetMemberId()); err != nil {
		return err
	}
	if err := s.actAs(c, o.GetMemberId()); err != nil {
		return err
	}
	for _, w := range o.GetStands() {
		if err := mayStand(c, w); err != nil {
			return err
		}
	}
	return nil
}

// mayStand says first what is wrong with a wish itself.
func mayStand(c access.Caller, w *logpb.Stand) error {
	if err := core.ValidateSelector(w.GetSelector()); err != nil {
		return err
	}
	return c.MayStand(w.GetSelector(), w.GetPriority())
}
