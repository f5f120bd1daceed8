package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// OpenSession opens a session of the caller's member.
func (s *Server) OpenSession(ctx context.Context, r *controlpb.OpenSessionRequest) (*controlpb.OpenSessionResponse, error) {
	var ttl time.Duration
	result, err := ofMember(ctx, s, func(r *controlpb.OpenSessionRequest) (*logpb.Command, error) {
		c, err := wire.OpenSessionCommand(r)
		ttl = time.Duration(c.GetOpenSession().GetTtlNs())
		return c, err
	}, r)
	if err != nil {
		return nil, err
	}
	return &controlpb.OpenSessionResponse{Session: result.Session, Revision: result.Revision, Ttl: durationpb.New(ttl),
		Lease: durationpb.New(s.o.Epsilon.Shrink(ttl)), KeepaliveInterval: durationpb.New(core.KeepaliveInterval(ttl))}, nil
}

// room refuses one live session too many of a member. A retry of one that was opened
// is let through. c has the caller's request id, without prefix.
func (s *Server) room(caller access.Caller, c *logpb.Command) error {
	open := c.GetOpenSession()
	var live int
	var answered bool
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		live = g.LiveSessions(open.MemberId)
		if old, ok := g.Session(core.SessionID(open.Replaces)); ok && old.MemberID == open.MemberId {
			live--
		}
		answered = c.RequestId != "" && g.Reply(logID(caller, c)) != nil
	})
	if live < s.o.SessionsPerMember || answered {
		return nil
	}
	return &core.Error{Code: core.CodeLimit, Field: "memberId", Message: fmt.Sprintf(
		"member %s has %d live sessions, and at most %d are allowed; close one, name it in replaces, or wait until one has expired", open.MemberId, live, s.o.SessionsPerMember)}
}

// ofMember executes a command of a member.
func ofMember[R any](ctx context.Context, s *Server, convert func(R) (*logpb.Command, error), r R) (*core.Result, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	caller, err := member(ctx)
	if err != nil {
		return nil, err
	}
	c, err := convert(r)
	if err == nil {
		err = s.mayAsk(caller, c, func() error { return s.barrier(ctx) })
	}
	if err != nil {
		return nil, err
	}
	return s.execute(ctx, caller, c)
}

// mayAsk holds a member's command against its caller. For catchUp see use.
func (s *Server) mayAsk(caller access.Caller, c *logpb.Command, catchUp func() error) error {
	if open := c.GetOpenSession(); open != nil {
		if err := s.mayOpen(caller, open); err != nil {
			return err
		}
		return s.room(caller, c)
	}
	if stand := c.GetStand(); stand != nil {
		if err := mayStand(caller, stand); err != nil {
			return err
		}
	}
	id := cmp.Or(c.GetCloseSession().GetSession(), c.GetStand().GetSession(), c.GetWithdraw().GetSession(), c.GetResign().GetSession())
	_, err := s.use(caller, core.SessionID(id), catchUp)
	return err
}

// CloseSession ends a session.
func (s *Server) CloseSession(ctx context.Context, r *controlpb.CloseSessionRequest) (*controlpb.CloseSessionResponse, error) {
	result, err := ofMember(ctx, s, wire.CloseSessionCommand, r)
	return &controlpb.CloseSessionResponse{Revision: result.GetRevision()}, err
}

// Stand declares scopes that the member may lead, as far as its grants cover them.
func (s *Server) Stand(ctx context.Context, r *controlpb.StandRequest) (*controlpb.StandResponse, error) {
	result, err := ofMember(ctx, s, wire.StandCommand, r)
	return &controlpb.StandResponse{Revision: result.GetRevision()}, err
}

// Withdraw ends a stand.
func (s *Server) Withdraw(ctx context.Context, r *controlpb.WithdrawRequest) (*controlpb.WithdrawResponse, error) {
	result, err := ofMember(ctx, s, wire.WithdrawCommand, r)
	return &controlpb.WithdrawResponse{Revision: result.GetRevision()}, err
}

// Resign gives a scope up.
func (s *Server) Resign(ctx context.Context, r *controlpb.ResignRequest) (*controlpb.ResignResponse, error) {
	result, err := ofMember(ctx, s, wire.ResignCommand, r)
	return &controlpb.ResignResponse{Revision: result.GetRevision()}, err
}
