package service

import (
	"cmp"
	"context"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/service/jobs"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// JobSource is the [Source] of a copy in direct mode.
type JobSource interface {
	Source
	jobs.Direct
}

func (s *Server) newJobs() *jobs.Server {
	direct, _ := s.o.Source.(jobs.Direct)
	return jobs.New(jobNode{s}, jobCommands{s}, jobs.Options{
		Direct: direct, Changes: s.changes, Members: s.members, Window: s.o.Window, Epsilon: s.o.Epsilon, Clock: s.o.Clock,
	})
}

// jobNode is a [jobs.Node]. As methods of the server, these would become public.
type jobNode struct{ s *Server }

func (n jobNode) View(f func(*registry.Registry, replica.Status))       { n.s.o.Source.View(f) }
func (n jobNode) Read(f func(*registry.Registry, replica.Status)) error { return n.s.read(f) }
func (n jobNode) Barrier(ctx context.Context) error                     { return n.s.barrier(ctx) }
func (n jobNode) Outcome(ctx context.Context, err error) error          { return outcome(ctx, err) }
func (n jobNode) SessionLimit() int                                     { return n.s.quotas().Sessions }

func (n jobNode) Bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return n.s.bounded(ctx)
}

// jobCommands implements [jobs.Commands].
type jobCommands struct{ *Server }

func (s jobCommands) Prepare(caller access.Caller, open *logpb.Command, others ...*logpb.Command) error {
	for _, c := range append([]*logpb.Command{open}, others...) {
		if c == nil {
			continue
		}
		s.complete(c, caller)
		if err := cmp.Or(registry.CompleteCommand(c), registry.ValidateCommand(c)); err != nil {
			return err
		}
	}
	if open == nil {
		return nil
	}
	return s.mayOpen(caller, open.GetOpenSession())
}

func (jobCommands) MayStand(caller access.Caller, stand *logpb.Stand) error {
	return mayStand(caller, stand)
}

func (s jobCommands) ExecutePrepared(ctx context.Context, caller access.Caller, member string, c *logpb.Command) (*core.Result, error) {
	if err := s.actAs(caller, member); err != nil {
		return nil, err
	}
	c.CorrelationId = cmp.Or(c.CorrelationId, traceOf(ctx))
	return s.do(ctx, c)
}

func (s jobCommands) ExecuteAsMember(ctx context.Context, build func() (*logpb.Command, error)) (*core.Result, error) {
	return ofMember(ctx, s.Server, func(struct{}) (*logpb.Command, error) { return build() }, struct{}{})
}

func (s jobCommands) Execute(ctx context.Context, caller access.Caller, c *logpb.Command) (*core.Result, error) {
	return s.execute(ctx, caller, c)
}

func (s jobCommands) HasOpened(caller access.Caller, r *controlpb.OpenSessionRequest) (has bool) {
	if c, err := wire.OpenSessionCommand(r); err == nil {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { has = g.Reply(logID(caller, c)).GetSession() != 0 })
	}
	return has
}
