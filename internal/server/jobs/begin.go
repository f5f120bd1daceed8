package jobs

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// BeginRun records that the caller begins a run of a job, unless its key is completed.
func (s *Server) BeginRun(ctx context.Context, r *controlpb.BeginRunRequest) (*controlpb.BeginRunResponse, error) {
	if err := s.MayRecord(ctx); err != nil {
		return nil, err
	}
	result, err := s.beginRecordedPeriod(ctx, r)
	if result.GetVerdict() == core.KeySuperseded && !knowsVerdicts(r) {
		// Of the codes that fit, only this one tells the caller not to campaign again.
		return nil, core.Invalid("key", "the period %s was not run, because a later period is waiting or has begun; to make up for it, run the key without a period", r.GetKey())
	}
	return &controlpb.BeginRunResponse{
		Revision: result.GetRevision(), Completed: result.GetCompleted(), Verdict: result.GetVerdict(), Attempts: result.GetAttempts(),
		Traced: true,
	}, err
}

// knowsVerdicts reports whether a request has a field that asks for verdicts. Any other caller may read only
// completed in the response, and would take a superseded period for one that has succeeded.
func knowsVerdicts(r *controlpb.BeginRunRequest) bool {
	return r.GetSince() != 0 || r.GetSchedule() != "" || r.GetMaxAttempts() != 0 || r.GetMaxRunTime() != nil
}

// beginRecordedPeriod executes a request to begin a run, under the key that the history has for its period.
func (s *Server) beginRecordedPeriod(ctx context.Context, r *controlpb.BeginRunRequest) (*core.Result, error) {
	ctx, cancel := s.node.Bounded(ctx)
	defer cancel()
	zoned := false
	convert := func() (*logpb.Command, error) {
		c, err := wire.BeginRunCommand(r)
		b := c.GetBeginRun()
		if err != nil || b.Period == nil {
			return c, err
		}
		zoned = periodIdentity(b) != nil
		h, err := s.historyOfLeader(ctx, b)
		b.Key, b.Period = recordedPeriod(h, b)
		return c, err
	}
	result, err := s.commands.ExecuteAsMember(ctx, convert)
	if zoned && result.GetVerdict() == core.KeySuperseded { // perhaps by another key of this period, announced since the read
		return s.commands.ExecuteAsMember(ctx, convert)
	}
	return result, err
}

// historyOfLeader returns a history with all runs before that of b. Only the leader can begin a run, so the history
// cannot gain one between this read and the command.
func (s *Server) historyOfLeader(ctx context.Context, b *logpb.BeginRun) (h registry.JobHistory, err error) {
	var elected bool
	read := func(g *registry.Registry, _ replica.Status) {
		h, elected = g.JobHistoryAt(b.Scope, wallclock.Now(s.o.Clock).UnixNano()), g.Leads(core.SessionID(b.Session), b.Scope, b.Fence)
	}
	// A period in UTC has one key, so the registry itself notices a result that has arrived since the election.
	if s.node.View(read); elected && periodIdentity(b) == nil {
		return h, nil
	}
	if err = s.node.Barrier(ctx); err == nil {
		err = s.node.Read(read)
	}
	return h, err
}
