package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// ofMember executes a command of a member.
func ofMember[R any](ctx context.Context, s *Server, convert func(R) (*logpb.Command, error), r R) (*core.Result, error) {
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	caller, err := member(ctx)
	if err != nil {
		return nil, err
	}
	c, err := convert(r)
	if err == nil {
		err = s.mayAsk(caller, c, func() error { return s.Barrier(ctx) })
	}
	if err != nil {
		return nil, err
	}
	return s.Execute(ctx, caller, c)
}

// ofOperator executes a command of an operator or administrator.
func ofOperator[R any](ctx context.Context, s *Server, may func(access.Caller) error, convert func(R) (*logpb.Command, error), r R) (*core.Result, error) {
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	caller := access.CallerFrom(ctx)
	if err := may(caller); err != nil {
		return nil, err
	}
	c, err := convert(r)
	if err != nil {
		return nil, err
	}
	return s.Execute(ctx, caller, c)
}

// Execute has a command executed.
func (s *Server) Execute(ctx context.Context, caller access.Caller, c *logpb.Command) (*core.Result, error) {
	s.complete(c, caller)
	if err := cmp.Or(s.checkShare(c), s.checkWorkersStopped(ctx, c)); err != nil {
		return nil, err
	}
	c.CorrelationId = cmp.Or(c.CorrelationId, traceOf(ctx))
	result, err := s.do(ctx, c)
	s.noteQuota(caller, result)
	return result, err
}

// complete makes a converted request a command of its caller, with an id of its own.
func (s *Server) complete(c *logpb.Command, caller access.Caller) {
	if c.RequestId == "" {
		c.RequestId = rand.Text()
	}
	maskSecrets(c) // first, because the id has a digest of the text
	c.RequestId = logID(caller, c)
	s.attribute(c, caller)
	s.labelRelease(c.GetOpenSession())
	if c.GetOpenSession() != nil || c.GetStand() != nil || c.GetAssign().GetCoordinator() != nil ||
		c.GetDeclareScopes() != nil && caller.MayAdmin() != nil {
		c.Quota = s.quotaOf(caller)
	}
	// A candidacy for an undeclared scope declares it, if a grant covers its id.
	for _, st := range append(c.GetOpenSession().GetStands(), c.GetStand()) {
		if st != nil {
			st.Declare = caller.MayDeclare(st.GetSelector()) == nil
		}
	}
}

// logID is the request id of a converted request in the log. Before the caller's own stands
// a digest of two things. Who asks, or one caller could take the reply of another: by
// name, not by credential, since a retry with a renewed certificate is a retry. And what
// is asked, or a request that was given an id of before by mistake would get that
// one's reply and never be executed.
func logID(caller access.Caller, c *logpb.Command) string {
	what, err := proto.MarshalOptions{Deterministic: true}.Marshal(&logpb.Command{Kind: c.Kind})
	if err != nil {
		what = nil // no UTF-8 in it: refused when it is validated
	}
	sum := sha256.New()
	_, _ = fmt.Fprintf(sum, "%d/%s/", len(caller.Name), caller.Name)
	_, _ = sum.Write(what) // a hash takes everything
	return hex.EncodeToString(sum.Sum(nil)[:12]) + "/" + c.RequestId
}

// idPrefix is the length of what stands before a caller's request id in the log.
const idPrefix = 2*12 + 1

// ownID is the caller's part of a request id in the log.
func ownID(id string) string { return id[min(idPrefix, len(id)):] }

// attribute says whose command it is, and from when.
//
// A base of 0 becomes the revision of this node's copy, each time anew: such a retry is
// recognized as long as its reply is kept (core.MaxReplies). Whoever retries over longer
// times sends the same base each time, and is refused when nobody can tell any more.
func (s *Server) attribute(c *logpb.Command, caller access.Caller) {
	c.Actor = caller.Name
	if c.Base == 0 {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { c.Base = g.Revision() })
	}
}

// do has a complete command executed.
func (s *Server) do(ctx context.Context, c *logpb.Command) (*core.Result, error) {
	result, err := s.o.Source.Do(ctx, c)
	var refused *core.Error
	if result != nil && errors.As(err, &refused) && refused.Code == core.CodeTooOld {
		return nil, &core.Error{Code: core.CodeTooOld, Field: refused.Field, Message: fmt.Sprintf("%s: %d", refused.Message, result.Revision)}
	}
	return result, outcome(ctx, err)
}

// Bounded gives a call the node's window, if its caller did not give it less.
func (s *Server) Bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, s.o.Window, &core.Error{Code: core.CodeUnavailable, Message: fmt.Sprintf(
		"no registrar answered within %v; the outcome is unknown, so retry with the same request id", s.o.Window)})
}

// outcome tells the end of a time that this node chose, whose cause is the refusal, from
// the end of the caller's.
func outcome(ctx context.Context, err error) error {
	var refused *core.Error
	if errors.Is(err, context.DeadlineExceeded) && errors.As(context.Cause(ctx), &refused) {
		return refused
	}
	return err
}

// Barrier waits until the copy holds all that was acknowledged before.
func (s *Server) Barrier(ctx context.Context) error {
	return outcome(ctx, s.o.Source.ReadBarrier(ctx))
}
