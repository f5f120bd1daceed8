package supervisor

import (
	"cmp"
	"context"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/jobcall"
	"github.com/omnirelay/leadership/internal/base/overtime"
)

// A timeout ends only the wait. A try that is under way gets overtime, and if it wins, the command starts.
//
// A job that times out says why. A registry that hangs must not delay that, and a slow one must not look unreachable. So the job
// asks shortly before its timeout, and again after it.

const (
	askBefore = time.Second
	askAfter  = 150 * time.Millisecond
	checkTry  = 5 * time.Millisecond
)

// explanation is an answer of [client.Client.Explain].
type explanation struct {
	why  client.Waiting
	took time.Duration
}

// awaitElection is like await, and ends with a *[NotElected] after a timeout.
func (j *Job) awaitElection(c *campaign) (election, error) {
	waiting, stop := context.WithCancelCause(c.ctx)
	defer stop(nil)
	if j.WaitFor > 0 {
		early, left := make(chan explanation, 1), j.WaitFor-jobcall.Spent(c.ctx)
		deadline := time.Now().Add(left)
		defer time.AfterFunc(max(left-askBefore, left/2, checkTry), func() {
			asked := time.Now()
			early <- explanation{j.Client.Explain(waiting, j.Scope.ID), time.Since(asked)}
		}).Stop()
		defer time.AfterFunc(max(left, checkTry), func() { stop(&NotElected{Why: j.finishTry(waiting, deadline, early)}) }).Stop()
	}
	return j.await(waiting, c.elected)
}

// finishTry returns what is in the way, once no request can win the scope any more, or the overtime has ended.
func (j *Job) finishTry(ctx context.Context, deadline time.Time, early <-chan explanation) client.Waiting {
	var known explanation
	if len(early) > 0 {
		known = <-early
	}
	unasked := min(askBefore-j.WaitFor, overtime.Silence) // a short timeout has left less time for the early question
	patience := max(askAfter, min(known.took*3/2, overtime.Silence), time.Until(deadline)+unasked)
	if known.why.Obstacle == client.Unreachable && !overtime.EndWait(j.Client, j.Scope.ID) { // it has connected since, at an unknown distance
		patience = max(patience, overtime.Silence)
	}
	least, cancel := backoff.WithWakingTimeout(ctx, patience)
	defer cancel()
	contact := overtime.OfClient(j.Client)
	extra, cancel := contact.Extend(ctx, least, deadline.Add(overtime.Limit))
	defer cancel()
	mayWin := func() bool { return overtime.EndWait(j.Client, j.Scope.ID) && extra.Err() == nil }
	for ; ; backoff.Sleep(extra, checkTry) {
		if mayWin() && contact.Remaining() > 0 {
			continue
		}
		why := j.Client.Explain(extra, j.Scope.ID)
		if len(early) > 0 {
			known = <-early
		}
		if extra.Err() != nil {
			if time.Since(deadline) >= overtime.Limit && overtime.HasWon(j.Client, j.Scope.ID) {
				contact.Await(ctx, deadline.Add(2*overtime.Limit))
			}
			return cmp.Or(known.why, why)
		} else if !mayWin() || why.Obstacle == client.Unreachable && contact.Remaining() == 0 {
			return why
		}
	}
}
