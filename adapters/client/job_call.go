package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/wallclock"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// recordWithin is how long a job waits for the cluster to confirm a success, unless its lease is longer.
const recordWithin = time.Minute

// jobCall is one call of RunJob.
type jobCall struct {
	Job
	client   *Client // changes only between two calls of whileDue
	f        func(ctx context.Context, t Token) error
	run      JobRun               // without its attempt
	period   *durationpb.Duration // nil for a named key
	schedule string

	since, forgotten atomic.Uint64 // from the latest answer that the key is due
	crowded          atomic.Bool   // from the latest answer
	stopWaiting      context.CancelCauseFunc
	watching         context.Context // ends when the run has begun
	stopWatching     context.CancelFunc

	// Guarded by the client's mu.
	leading  bool   // the call is beginning its run, or has begun it
	released error  // why the key must not run, once that is known
	fence    uint64 // under which f has run; 0: it has not
	result   error  // of f

	answer chan string // takes the registry's objection to the result, which is empty if it was recorded
}

func (c *Client) runJob(ctx context.Context, method string, job Job, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	j := &jobCall{Job: job, client: c, f: f, run: JobRun{Key: job.Key}, answer: make(chan string, 1)}
	err = j.do(ctx)
	switch ran = j.fence != 0; {
	case j.result != nil:
		return ran, j.result
	case errors.Is(err, ErrSuperseded), errors.Is(err, ErrNoAttemptsLeft), errors.Is(err, ErrHistoryLost):
		return ran, fmt.Errorf("client: %s: %w", method, fmt.Errorf("%s of %s was not run: %w", j.run.Key, j.Scope.ID, err))
	case err != nil && !errors.Is(err, errCompleted):
		return ran, fmt.Errorf("client: %s: %w", method, err)
	}
	return ran, nil
}

func (j *jobCall) do(ctx context.Context) error {
	c := j.client
	c.mu.Lock()
	err := cmp.Or(j.check(), c.mayStand())
	c.mu.Unlock()
	if err != nil {
		return err
	}
	if j.Period != (Period{}) && !j.awaitPeriod(ctx) {
		return context.Cause(ctx)
	}
	if err := j.lookUp(ctx); err != nil {
		return err
	}
	if c.o.Copy != nil {
		return j.campaignInDirectMode(ctx)
	}
	return j.whileDue(ctx, func(ctx context.Context) error {
		if j.awaitRoom(ctx); ctx.Err() != nil {
			return context.Cause(ctx)
		}
		leave, err := c.takeTurn(ctx, j.Scope)
		if err != nil {
			return err
		}
		defer leave()
		return j.campaign(ctx)
	})
}

// whileDue calls wait with a context that ends when the key must no longer run.
func (j *jobCall) whileDue(ctx context.Context, wait func(context.Context) error) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	j.watching, j.stopWatching = context.WithCancel(waiting)
	j.stopWaiting = stopWaiting
	watcher.Go(func() { j.watch(j.watching) })
	return wait(waiting)
}

// awaitPeriod derives the key from the clock, and waits if the period has not quite begun. It returns false if ctx ends first.
func (j *jobCall) awaitPeriod(ctx context.Context) bool {
	now := wallclock.Now(j.client.clock)
	start := j.Period.current(now.Add(-wallclock.Delay(ctx)))
	j.run = JobRun{Key: start.Format(time.RFC3339Nano), PeriodStart: start}
	j.period, j.schedule = durationpb.New(j.Period.length()), j.Period.String()
	return backoff.Sleep(ctx, max(start.Sub(now), 0))
}

// campaign returns when the key has run or ctx has ended.
func (j *jobCall) campaign(ctx context.Context) error {
	c := j.client
	r := c.newRun(ctx, nil)
	r.job, r.f = j, func(ctx context.Context, t Token) error { return j.lead(ctx, r, t) }
	defer r.cancel(nil)
	if err := r.begin([]Scope{j.Scope}); err != nil {
		return err
	}
	defer r.forget()
	switch err := r.wait(); {
	case j.fence != 0:
		return j.awaitRecord(ctx)
	case errors.Is(err, ErrBusy): // the other leader may have completed the key
		return cmp.Or(j.lookUp(ctx), err)
	default:
		return cmp.Or(err, context.Cause(ctx))
	}
}

// takeTurn waits until no other call of Once on this client uses the scope. The caller must call leave.
func (c *Client) takeTurn(ctx context.Context, scope Scope) (leave func(), err error) {
	mine := make(chan struct{})
	for {
		other, taken := c.turns.LoadOrStore(scope.ID, mine)
		if !taken {
			return func() { c.turns.Delete(scope.ID); close(mine) }, nil
		}
		if scope.NoWait {
			return nil, fmt.Errorf("%w: this client is already running or waiting for %s", ErrBusy, scope.ID)
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// lead is the function of the job's run. If it returns without ending the run, the client campaigns again.
func (j *jobCall) lead(ctx context.Context, r *run, t Token) error {
	c, l := j.client, ctx.Value(leaseKey{}).(*leaseContext)
	run, err := j.begin(ctx, r, t)
	if run == nil {
		return err
	}
	l.job = run
	j.stopWatching()
	if run.MayRepeat {
		c.logger.Warn("the cluster has forgotten old keys of this job; if this key is one of them, it is running again",
			"scope", t.Scope, "key", run.Key, "forgotten", j.forgotten.Load())
	}
	if j.MaxRunTime > 0 {
		defer time.AfterFunc(j.MaxRunTime, func() { l.end(fmt.Errorf("%w of %v", ErrRunTooLong, j.MaxRunTime)) }).Stop()
	}
	result := errAborted
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		j.fence, j.result = t.Fence, result
		r.cancel(ErrReturned)
	}()
	result = j.f(ctx, t)
	return result
}

// begin asks the registry for permission to run the key under a leadership. Without it, the run is nil, and the error says
// whether to back off before the next election.
func (j *jobCall) begin(ctx context.Context, r *run, t Token) (*JobRun, error) {
	c := j.client
	c.mu.Lock()
	j.leading = true
	c.mu.Unlock()
	request := &controlpb.BeginRunRequest{
		RequestId: rand.Text(), Session: uint64(t.Session), Scope: t.Scope, FenceToken: t.Fence,
		Key: j.run.Key, Period: j.period, Schedule: j.schedule, MaxAttempts: uint32(j.Attempts), Since: j.since.Load(),
	}
	if j.MaxRunTime > 0 {
		request.MaxRunTime = durationpb.New(j.MaxRunTime)
	}
	if j.OverdueAfter > 0 {
		request.OverdueAfter = durationpb.New(j.OverdueAfter)
	}
	answer, err := controlpb.NewLeadershipJobServiceClient(c).BeginRun(ctx, request)
	if err == nil && !answer.GetCompleted() && ctx.Err() == nil {
		if j.OverdueAfter > 0 && !answer.GetTraced() {
			c.logger.Warn("the time after which the job is overdue is ignored; upgrade all nodes, or run omnirelay store upgrade in direct mode",
				"scope", t.Scope, "overdueAfter", j.OverdueAfter)
		}
		run := j.run
		run.Attempt = int(answer.GetAttempts())
		run.MayRepeat = j.forgotten.Load() > 0 && j.period == nil && run.Attempt == 1
		return &run, nil
	}
	over := ctx.Err() != nil
	c.mu.Lock()
	defer c.mu.Unlock()
	j.leading = false
	if answer.GetCompleted() {
		j.released = verdictError(cmp.Or(answer.GetVerdict(), core.KeyCompleted))
	}
	switch why := cmp.Or(j.released, finalRefusal(err)); {
	case why != nil:
		r.fail(why)
	case !over:
		return nil, fmt.Errorf("beginning the run: %w", err)
	}
	return nil, nil
}

// unsupported reports whether a call failed because a node or the cluster's protocol is too old for it.
func unsupported(err error) bool {
	return status.Code(err) == codes.Unimplemented || core.Code(Reason(err)) == core.CodeUnsupported
}

// finalRefusal returns the error for a refusal of BeginRun that another election would not change, and else nil.
func finalRefusal(err error) error {
	switch code := core.Code(Reason(err)); {
	case unsupported(err):
		return fmt.Errorf("the cluster cannot record this job yet; upgrade all of its nodes: %w", err)
	case code == core.CodeNotFound: // a node that has not heard of the session
		return nil
	case denied(err) || code == core.CodeLimit:
		return err
	}
	return nil
}

// jobFinished passes the registry's answer to the call of Once that waits for it. mu is held.
func (c *Client) jobFinished(change lease.MemberChange) {
	for _, r := range c.runs {
		if r.job != nil && r.job.fence == change.Token.Fence {
			r.job.answer <- change.Reason
		}
	}
}

// awaitRecord waits for the registry's answer to the result of f. After a failure, or once the caller wants to
// stop, it waits only as long as Close does.
func (j *jobCall) awaitRecord(ctx context.Context) error {
	if j.result == nil {
		select {
		case objection := <-j.answer:
			return notRecorded(objection)
		case <-time.After(max(recordWithin, j.client.ttl()) - closeWithin):
		case <-ctx.Done():
		case <-j.client.stopping:
		}
	}
	select {
	case objection := <-j.answer:
		return notRecorded(objection)
	case <-time.After(closeWithin):
		return notRecorded("no answer came in time")
	}
}

func notRecorded(objection string) error {
	if objection == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrNotRecorded, objection)
}
