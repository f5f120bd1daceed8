package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// campaign waits as a candidate, under the client's own session. It returns when the key has run or ctx has ended.
func (j *jobCall) campaign(ctx context.Context, stopWatching func()) error {
	j.enter(jobCampaigning)
	r := j.jobs.runner.newRun(ctx, nil)
	defer r.cancel(nil)
	r.job, r.f = j, func(ctx context.Context, t Token) error {
		if j.Scope.AsLock {
			return j.work(ctx, r, t, 0)
		}
		begun, err := j.begin(ctx, r, t)
		if begun == nil {
			return err // the client campaigns again, unless r has ended
		}
		stopWatching()
		return j.work(ctx, r, t, begun.GetAttempts())
	}
	err := r.begin([]Scope{j.Scope})
	j.jobs.mu.Lock()
	j.passGrants() // of a take whose answer was lost
	j.jobs.mu.Unlock()
	if err != nil {
		return err
	}
	err = j.awaitEnd(ctx, r)
	if errors.Is(err, ErrBusy) { // the other leader may have completed the key
		return cmp.Or(j.lookUp(ctx), err)
	}
	return err
}

// begin asks the registry for permission to run the key under a leadership. Without it, the answer is nil, and the error says
// whether to back off before the next election.
func (j *jobCall) begin(ctx context.Context, r *run, t Token) (*controlpb.BeginRunResponse, error) {
	js := j.jobs
	j.enter(jobBeginning)
	request := &controlpb.BeginRunRequest{
		RequestId: rand.Text(), Session: uint64(t.Session), Scope: t.Scope, FenceToken: t.Fence,
		Key: j.run.Key, Period: j.period, Schedule: j.schedule, MaxAttempts: uint32(j.Attempts), Since: j.since.Load(),
		MaxRunTime: ifPositive(j.MaxRunTime), OverdueAfter: ifPositive(j.OverdueAfter),
	}
	inner := ctx.Value(leaseKey{}).(*leaseContext).Context // a use of ctx would count as one by the function
	answer, err := controlpb.NewLeadershipJobServiceClient(js.service).BeginRun(inner, request)
	allowed, over := err == nil && !answer.GetCompleted(), ctx.Err() != nil
	js.mu.Lock()
	defer js.mu.Unlock()
	if allowed || err != nil && j.finalRefusal(err) == nil { // the answer may have been lost
		j.begun = t.Fence
	}
	if allowed && !over {
		return answer, nil
	}
	j.state = jobCampaigning
	if answer.GetCompleted() {
		j.released = verdictError(answer.GetVerdict())
	}
	switch why := cmp.Or(j.released, j.finalRefusal(err)); {
	case why != nil:
		r.fail(why)
	case !over:
		return nil, fmt.Errorf("beginning the run: %w", err)
	}
	return nil, nil
}
