package supervisor

import (
	"context"
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/member/jobcall"
)

// errCompleted ends a campaign whose key has already been completed.
var errCompleted = errors.New("the key is completed")

// campaign runs the client's Run or Once in the background, and holds the leadership until the job reports a result.
type campaign struct {
	job      *Job
	ctx      context.Context // ends with the campaign; its cause says why
	withdraw context.CancelCauseFunc
	recorded bool // the result goes to the registry
	elected  chan election

	ended  chan struct{} // closed when result is set
	result error

	done chan struct{} // closed when the client's call has returned err
	err  error
}

func (j *Job) campaign(ctx context.Context) *campaign {
	c := &campaign{job: j, recorded: j.once(), elected: make(chan election), ended: make(chan struct{}), done: make(chan struct{})}
	c.ctx, c.withdraw = context.WithCancelCause(ctx)
	go func() {
		defer close(c.done)
		ran := true
		if c.recorded {
			ran, c.err = j.Client.RunJob(c.ctx, j.Work, c.hold)
		} else {
			c.err = j.Client.Run(c.ctx, []client.Scope{j.Work.Scope}, c.hold)
		}
		if !ran && c.err == nil {
			c.err = errCompleted
		}
		c.withdraw(c.err)
	}()
	return c
}

// hold is the function that the client calls while this process leads.
func (c *campaign) hold(ctx context.Context, t client.Token) (err error) {
	client.MarkFinished(ctx) // the job decides whether a stop has reached the command
	select {
	case c.elected <- election{ctx, t, client.Withhold(ctx)}:
		<-c.ended
		err = c.result
	case <-ctx.Done():
		err = jobcall.Unstarted{Why: fmt.Errorf("%w before the command was started: %w", ErrLost, context.Cause(ctx))}
	}
	if !c.recorded {
		return nil // Run would only log the error
	}
	return err
}

// abandon ends a campaign in which the command was not started.
func (c *campaign) abandon(why error) {
	c.withdraw(why)
	if errors.As(why, new(*Interrupted)) {
		c.job.hurry()
	}
	if !errors.Is(why, ErrNotElected) || !c.job.Exits { // otherwise Close waits, for the rest of the overtime
		<-c.done
	}
}

// finish releases the scope, and returns the error of the client's call. A signal shortens the wait for the record.
func (c *campaign) finish(result error) error {
	if !c.recorded {
		c.withdraw(nil) // before the scope is free, or this job might be elected again
	}
	c.result = result
	close(c.ended)
	for {
		select {
		case s := <-c.job.Signals:
			if ends(s) {
				c.withdraw(&Interrupted{s})
				c.job.hurry()
			}
		case <-c.done:
			if !c.recorded {
				return nil
			}
			return c.err
		}
	}
}
