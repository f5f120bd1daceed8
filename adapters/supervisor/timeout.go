package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/base/backoff"
)

// A job that times out says why. A registry that hangs must not delay that, and a slow one must not look unreachable. So the job
// asks shortly before its timeout, and only briefly after it.

const (
	askBefore = time.Second
	askAfter  = 150 * time.Millisecond
)

// awaitElection is like await, and explains a timeout. It goes on waiting if this process has been elected after all, because
// its run has begun.
func (j *Job) awaitElection(c *campaign) (election, error) {
	waiting, stop := context.WithCancel(c.ctx)
	defer stop()
	early := make(chan client.Waiting, 1)
	if j.WaitFor > 0 {
		defer time.AfterFunc(max(j.WaitFor-askBefore, j.WaitFor/2), func() { early <- j.Client.Explain(waiting, j.Scope.ID) }).Stop()
	}
	e, err := j.await(c.ctx, c.elected)
	briefly := &Job{Signals: j.Signals, WaitFor: j.tick()}
	for errors.Is(err, ErrNotElected) {
		asking, cancel := backoff.WithWakingTimeout(c.ctx, max(askAfter, askBefore-j.WaitFor))
		why := j.Client.Explain(asking, j.Scope.ID)
		if asking.Err() != nil && len(early) > 0 {
			why = <-early
		}
		cancel()
		if _, leads := j.Client.Holds(j.Scope.ID); !leads && c.ctx.Err() == nil {
			return election{}, &NotElected{Why: why}
		}
		e, err = briefly.await(c.ctx, c.elected)
	}
	return e, err
}
