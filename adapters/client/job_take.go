package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/runqueue"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// request returns a new request of the call. With a wait it only watches. mu is held.
func (j *jobCall) request(wait time.Duration) *controlpb.TakeRunRequest {
	c, s := j.client, j.Scope
	r := &controlpb.TakeRunRequest{
		RequestId: rand.Text(), CallId: j.id, Scope: s.ID, Key: j.run.Key, Period: j.period, Schedule: j.schedule, Since: j.since.Load(),
		MaxAttempts: uint32(j.Attempts), MaxRunTime: ifPositive(j.MaxRunTime), OverdueAfter: ifPositive(j.OverdueAfter),
		Stand:    &controlpb.Wish{Selector: &controlpb.Selector{Kind: s.Kind, Namespace: s.Namespace, Labels: s.Labels}, Priority: s.Priority},
		Sessions: c.sessionsForRuns(), Timeout: j.timeout, NoWait: s.NoWait, Wait: ifPositive(wait),
	}
	// On a cluster, jobs share the session that the client opens on its stream.
	if o := &c.o; o.Copy != nil && j.withoutCandidacy() {
		r.FixedTtl, r.Open = o.Copy.JobTTL() != 0, &controlpb.OpenSessionRequest{
			RequestId: c.jobs.opening, MemberId: o.MemberID, Process: o.Process, Address: o.Address, Labels: o.Labels,
			Weight: proto.Uint32(max(o.Weight, 1)), Ttl: durationpb.New(cmp.Or(o.Copy.JobTTL(), o.TTL)),
		}
	}
	return r
}

func ifPositive(d time.Duration) *durationpb.Duration {
	if d <= 0 {
		return nil
	}
	return durationpb.New(d)
}

// look asks the service what to do, and takes nothing.
func (j *jobCall) look(ctx context.Context, wait time.Duration) (*controlpb.TakeRunResponse, error) {
	j.client.mu.Lock()
	request := j.request(wait)
	j.client.mu.Unlock()
	return j.consult(ctx, request)
}

// consult repeats a request until it is answered.
func (j *jobCall) consult(ctx context.Context, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	// A campaign decides as well as an answer, except that an older node would ignore a limit on attempts.
	needsAnswer := r.Open != nil || j.Attempts > 0
	for try := 1; ; try++ {
		answer, err := j.send(ctx, r, needsAnswer)
		switch {
		case err == nil:
			j.note(answer)
			return answer, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case !needsAnswer:
			return &controlpb.TakeRunResponse{Next: string(runqueue.Campaign), Verdict: core.KeyDue}, nil
		case j.finalRefusal(err) != nil:
			return nil, j.finalRefusal(err)
		}
		if j.noteSilence(); !j.pause(ctx, retryPause(minCallPause, maxCallPause, try)) {
			return nil, cmp.Or(context.Cause(ctx), ErrClosed)
		}
	}
}

func (j *jobCall) send(ctx context.Context, r *controlpb.TakeRunRequest, needsAnswer bool) (*controlpb.TakeRunResponse, error) {
	wait := r.GetWait().AsDuration()
	if r.Open != nil && wait == 0 {
		wait = core.DefaultMaxElectionWindow
	}
	if r.Open != nil || !needsAnswer {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait+lookupWithin)
		defer cancel()
	}
	answer, err := controlpb.NewLeadershipRunServiceClient(j.client).TakeRun(ctx, r, longPoll{wait: wait})
	if unsupported(err) && r.Open == nil {
		return j.consultOldNode(ctx, r)
	}
	return answer, err
}

// consultOldNode derives the answer of a node before release 0.6 from the verdict on the key.
func (j *jobCall) consultOldNode(ctx context.Context, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	key, err := j.ask(ctx, r.GetWait().AsDuration())
	answer := &controlpb.TakeRunResponse{Next: string(runqueue.Campaign), Revision: key.GetRevision(), Verdict: key.GetVerdict(), ForgottenKeys: key.GetForgottenKeys()}
	if run := key.GetRunning(); run != nil {
		answer.Obstacle = &controlpb.RunObstacle{Kind: runqueue.Led, Detail: run.MemberId + " is running " + run.Key, MemberId: run.MemberId, Since: run.StartedAt}
	}
	switch {
	case answer.Verdict != core.KeyDue, answer.Obstacle != nil && r.NoWait:
		answer.Next = string(runqueue.Stop)
	case key.GetCrowded() && len(r.Sessions) == 0:
		answer.Next = string(runqueue.Watch)
	}
	return answer, err
}

// whyStop returns the error for an answer that ends the call without a run.
func (j *jobCall) whyStop(answer *controlpb.TakeRunResponse) error {
	switch o := answer.GetObstacle(); {
	case answer.GetVerdict() != core.KeyDue:
		return verdictError(answer.GetVerdict())
	case runqueue.Step(answer.GetNext()) != runqueue.Stop:
		return fmt.Errorf("the cluster tells this job to %.40q; upgrade this program", answer.GetNext())
	case o.GetKind() == runqueue.ScopeCordoned:
		return cordonedError{j.Scope.ID}
	case o == nil:
		return ErrBusy
	default:
		return fmt.Errorf("%w: %s has led %s since %s", ErrBusy, o.GetMemberId(), j.Scope.ID, o.GetSince().AsTime().Local().Format(time.DateTime+" MST"))
	}
}

// take tries to begin the run. If it returns one, f has been started under ctx. Otherwise the answer says what to do.
func (j *jobCall) take(ctx, waiting context.Context) (r *run, answer *controlpb.TakeRunResponse, err error) {
	if waiting.Err() != nil {
		return nil, nil, context.Cause(waiting)
	}
	request, err := j.beginTake()
	if err != nil {
		return nil, nil, err
	}
	defer func() { j.endTake(request, answer) }()
	if request.Open != nil { // a caller that leaves must learn of a run that has begun, to release it
		lingering, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
		defer cancel(nil)
		left := waiting
		defer context.AfterFunc(left, func() { time.AfterFunc(answerWithin, func() { cancel(context.Cause(left)) }) })()
		waiting = lingering
	}
	// Without a lease in time, the same request shows whether the run has ended meanwhile.
	for r == nil && err == nil {
		if answer, err = j.consult(waiting, request); runqueue.Step(answer.GetNext()) != runqueue.Run {
			break
		}
		r, err = j.awaitLease(ctx, request, answer)
	}
	return r, answer, err
}

func (j *jobCall) beginTake() (*controlpb.TakeRunRequest, error) {
	c := j.client
	sel, _ := j.Scope.selector() // it was checked
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return nil, ErrClosed
	}
	if c.withdrawEnded(); c.o.Copy != nil && (c.runFor(sel) != nil || c.manual.index(sel) >= 0) {
		return nil, errCampaignsAlready(sel)
	}
	c.linkWitness()
	c.jobs.busy.Add(1)
	c.jobs.takes++
	j.state, j.settled = jobTaking, make(chan struct{})
	return j.request(0), nil
}

func (j *jobCall) endTake(request *controlpb.TakeRunRequest, answer *controlpb.TakeRunResponse) {
	c := j.client
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.jobs.busy.Done()
	close(j.settled)
	if c.jobs.takes--; j.state == jobTaking {
		j.state = jobWatching
	}
	if (answer == nil || runqueue.Step(answer.GetNext()) == runqueue.Take) && request.GetOpen().GetRequestId() == c.jobs.opening {
		c.jobs.opening = rand.Text() // it may have opened a session that is of no use
	}
	for h, t := range j.grants {
		c.gained(h, c.clock.Now(), t)
		h.poke()
	}
	clear(j.grants)
}

// awaitLease calls f as soon as this process holds the lease of a run that has begun. It returns nil and no error after a while
// without that lease.
func (j *jobCall) awaitLease(ctx context.Context, request *controlpb.TakeRunRequest, answer *controlpb.TakeRunResponse) (*run, error) {
	c := j.client
	c.mu.Lock()
	defer c.mu.Unlock()
	h, err := c.holderOf(answer.GetSession(), request.GetSessions())
	for late := time.After(pollEvery); err == nil; {
		now := c.clock.Now()
		switch t, holds := h.member.Holds(j.Scope.ID, now); {
		case ctx.Err() != nil || c.closing:
			h.member.GiveUp(j.Scope.ID, answer.GetFenceToken())
			h.poke()
			return nil, cmp.Or(context.Cause(ctx), ErrClosed)
		case holds && t.Fence == answer.GetFenceToken() && int64(now) < h.until.Load():
			return j.start(ctx, h, now, t, answer), nil
		case late == nil:
			return nil, nil
		}
		c.mu.Unlock()
		select {
		case <-j.granted:
		case <-ctx.Done():
		case <-c.stopping:
		case <-late:
			late = nil
		}
		c.mu.Lock()
	}
	return nil, err
}

// start calls f under a run that was taken. mu is held.
func (j *jobCall) start(ctx context.Context, h *holder, now core.Time, t Token, answer *controlpb.TakeRunResponse) *run {
	r := j.client.newRun(ctx, nil)
	r.holder, r.job = h, j
	r.f = func(ctx context.Context, t Token) error { return j.work(ctx, r, t, answer) }
	delete(j.grants, h)
	j.state, j.ttl, j.client.runs = jobRunning, answer.GetSession().GetTtl().AsDuration(), append(j.client.runs, r)
	r.gained(now, t)
	return r
}

// keepsGrant holds a leadership back while a take may have won it. mu is held.
func (c *Client) keepsGrant(h *holder, t Token) bool {
	j := c.jobs.calls[t.Scope]
	if j == nil || j.state != jobTaking || c.o.Copy == nil {
		return false
	}
	j.grants[h] = t
	signal(j.granted)
	return true
}
