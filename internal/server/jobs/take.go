package jobs

import (
	"cmp"
	"context"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const maxCallID = 100 // bytes

// TakeRun takes a lock or begins a run of a job for the caller, or says what it must do instead. The caller must be a member.
func (s *Server) TakeRun(ctx context.Context, caller access.Caller, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	t, err := s.checkTake(caller, r)
	if err == nil && !r.GetLock() {
		err = s.MayRecord(ctx)
	}
	if err != nil {
		return nil, err
	}
	switch direct := s.o.Direct != nil; {
	case direct && t.Open != nil:
		return s.takeFromQueue(ctx, t)
	case r.GetLock() || !direct && r.GetShareSession() && r.GetWait().AsDuration() == 0:
		return s.takeFromLog(ctx, t)
	}
	return s.takeByCandidacy(ctx, caller, r)
}

// take is a valid request of TakeRun.
type take struct {
	runqueue.Request
	asked  *controlpb.TakeRunRequest
	caller access.Caller
}

// checkTake converts a request, and holds it against its caller.
func (s *Server) checkTake(caller access.Caller, r *controlpb.TakeRunRequest) (*take, error) {
	if err := checkTakeFields(r); err != nil {
		return nil, err
	}
	t := &take{asked: r, caller: caller, Request: runqueue.Request{
		Call: r.GetCallId(), Recorded: recordedPeriod, Sessions: r.GetSessions(), NoWait: r.GetNoWait(), FixedTTL: r.GetFixedTtl(), Timeout: math.MaxInt64,
	}}
	if r.GetTimeout() != nil {
		t.Timeout = r.GetTimeout().AsDuration()
	}
	var beginErr, standErr, openErr error
	if r.GetLock() {
		beginErr = core.ParseScopeID(r.GetScope())
	} else {
		t.Begin, beginErr = wire.BeginRunCommand(beginOf(r, 1, 1))
	}
	t.Stand, standErr = wire.StandCommand(&controlpb.StandRequest{
		RequestId: r.GetRequestId(), CorrelationId: r.GetCorrelationId(), Session: 1, Selector: wishOf(r).Selector, Priority: r.GetStand().GetPriority(),
		AsLock: r.GetStand().GetAsLock(),
	})
	if r.GetOpen() != nil {
		t.Open, openErr = wire.OpenSessionCommand(openOf(caller, r))
	}
	err := cmp.Or(beginErr, standErr, openErr)
	if err == nil {
		err = s.commands.Prepare(caller, t.Open, t.Stand, t.Begin)
	}
	return t, err
}

func checkTakeFields(r *controlpb.TakeRunRequest) error {
	switch open := r.GetOpen(); {
	case r.GetRequestId() == "":
		return core.Invalid("requestId", "is empty; send a random value, and the same with each retry")
	case r.GetCallId() == "" || len(r.GetCallId()) > maxCallID:
		return core.Invalid("callId", "has %d bytes; send the same random value of 1 to %d bytes in all requests of a call", len(r.GetCallId()), maxCallID)
	case len(r.GetSessions()) > core.MaxStands:
		return core.Invalid("sessions", "has %d entries, at most %d are allowed", len(r.GetSessions()), core.MaxStands)
	case r.GetWait().AsDuration() < 0:
		return core.Invalid("wait", "is %v, and must not be negative", r.GetWait().AsDuration())
	case len(open.GetStands())+len(open.GetRests()) > 0 || open.GetReplaces() != 0:
		return core.Invalid("open", "must not have stands, rests or replaces; close an earlier session first")
	case r.GetLock() && (!r.GetShareSession() || r.GetKey() != "" || r.GetPeriod() != nil || r.GetMaxAttempts() != 0):
		return core.Invalid("lock", "needs shareSession, and cannot be combined with key, period or maxAttempts")
	}
	return nil
}

func wishOf(r *controlpb.TakeRunRequest) *controlpb.Wish {
	selector := cmp.Or(proto.CloneOf(r.GetStand().GetSelector()), &controlpb.Selector{})
	selector.Id = r.GetScope()
	return &controlpb.Wish{Selector: selector, Priority: r.GetStand().GetPriority(), AsLock: r.GetStand().GetAsLock()}
}

func beginOf(r *controlpb.TakeRunRequest, session, fence uint64) *controlpb.BeginRunRequest {
	return &controlpb.BeginRunRequest{
		RequestId: r.GetRequestId(), CorrelationId: r.GetCorrelationId(), Session: session, FenceToken: fence,
		Scope: r.GetScope(), Key: r.GetKey(), Period: r.GetPeriod(), Schedule: r.GetSchedule(), Since: r.GetSince(),
		MaxAttempts: r.GetMaxAttempts(), MaxRunTime: r.GetMaxRunTime(), OverdueAfter: r.GetOverdueAfter(),
	}
}

func openOf(caller access.Caller, r *controlpb.TakeRunRequest) *controlpb.OpenSessionRequest {
	open := proto.CloneOf(r.GetOpen())
	open.RequestId, open.CorrelationId = cmp.Or(open.RequestId, r.GetRequestId()), r.GetCorrelationId()
	open.MemberId = cmp.Or(open.MemberId, caller.Member)
	return open
}
