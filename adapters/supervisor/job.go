package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/clock"
)

// What Job.Run returns for other ends than that of the command.
var (
	// ErrLost: leadership was lost, or was to be handed over, before the command ended.
	ErrLost = errors.New("leadership was lost")
	// ErrNotElected: Job.WaitFor is over.
	ErrNotElected = errors.New("not elected in time")
)

// Interrupted is a signal that came while the job waited to be elected.
type Interrupted struct{ Signal os.Signal }

func (i *Interrupted) Error() string { return "interrupted by a signal: " + i.Signal.String() }

// Command is what runs under a leadership.
type Command struct {
	Args []string // the first is looked up in PATH; at least one
	Env  []string
	// Of CMD; not nil.
	Stdin, Stdout, Stderr *os.File
	Site                  Site // of Survey
}

// Job is a command to be run once, while a scope is led.
type Job struct {
	Client *client.Client // closed by the caller
	Scope  client.Scope   // with an ID
	TTL    time.Duration  // of the client's session
	// Margin is how long before the end of the lease everything is killed, Grace how long
	// before that CMD is told to end, by SIGTERM.
	Margin, Grace time.Duration
	// StopWithin bounds how long CMD may take to end when the scope is to be handed over.
	StopWithin time.Duration
	WaitFor    time.Duration // for an election; 0: for ever
	Command    Command
	Signals    <-chan os.Signal  // passed on to CMD
	Note       func(text string) // tells the user; not nil
}

// Validate reports what is wrong with the times.
func (j *Job) Validate() error {
	switch {
	case j.Margin <= 0 || j.Grace < 0 || j.Margin+j.Grace > j.TTL/2:
		return fmt.Errorf("grace: %v and the margin of %v for the killing take more than half the TTL of %v; shorten the grace, or lengthen the TTL", j.Grace, j.Margin, j.TTL)
	case j.StopWithin < 0 || j.WaitFor < 0:
		return errors.New("want no time below 0")
	}
	return nil
}

// Run stands for the scope, runs the command once it is led, and returns the command's
// exit code when that has ended, with all its descendants, and the scope was given up.
// Other ends are errors.
func (j *Job) Run(ctx context.Context) (code int, err error) {
	if err := j.Validate(); err != nil {
		return 0, err
	}
	ctx, withdraw := context.WithCancelCause(ctx)
	elected, ended := make(chan election), make(chan struct{})
	hold := func(ctx context.Context, t client.Token) error {
		select {
		case elected <- election{ctx, t}:
			<-ended
		case <-ctx.Done():
		}
		return nil
	}
	var standing sync.WaitGroup
	standing.Go(func() { withdraw(j.Client.Run(ctx, []client.Scope{j.Scope}, hold)) })
	defer func() {
		withdraw(nil) // before the scope is free, or this job might be elected again
		close(ended)
		standing.Wait()
	}()
	e, err := j.await(ctx, elected)
	if err != nil {
		return 0, err
	}
	return j.lead(e.ctx, e.token)
}

// election is what the function of client.Client.Run is called with.
type election struct {
	ctx   context.Context
	token client.Token
}

// await returns the election, or why there will be none. A signal that it has not taken is for the command.
func (j *Job) await(ctx context.Context, elected <-chan election) (election, error) {
	var late <-chan time.Time
	if j.WaitFor > 0 {
		late = time.After(j.WaitFor)
	}
	for {
		select {
		case e := <-elected:
			return e, nil
		case <-late:
			return election{}, ErrNotElected
		case s := <-j.Signals:
			if ends(s) {
				return election{}, &Interrupted{s}
			}
		case <-ctx.Done():
			return election{}, context.Cause(ctx)
		}
	}
}

// tick is how often the fuse is told how long the lease is by now.
func (j *Job) tick() time.Duration { return max(j.TTL/20, 5*time.Millisecond) }

// left is the schedule of what is left of a leadership; false: nothing is.
func (j *Job) left(t client.Token) (schedule, bool) {
	now := clock.Boottime() // before the lease is asked for
	for _, h := range j.Client.Held() {
		if h.Scope == t.Scope && h.Fence == t.Fence {
			return scheduleOf(now, h.Remaining, j.Margin, j.Grace), true
		}
	}
	return schedule{}, false
}

// lead runs the command under a leadership, and returns when nothing of it lives.
func (j *Job) lead(ctx context.Context, t client.Token) (int, error) {
	s, leads := j.left(t)
	if !leads {
		return 0, fmt.Errorf("%w: %w", ErrLost, context.Cause(ctx))
	}
	c := j.Command
	c.Env = append(c.Env[:len(c.Env):len(c.Env)],
		"LEADERSHIP_SCOPE="+t.Scope, "LEADERSHIP_TERM="+strconv.FormatUint(t.Term, 10), "LEADERSHIP_FENCE="+strconv.FormatUint(t.Fence, 10))
	k, err := start(c, s)
	if err != nil {
		return 0, fmt.Errorf("the command was not started: %w", err)
	}
	defer close(k.orders)
	j.Note(fmt.Sprintf("leading %s, term %d, fence %d", t.Scope, t.Term, t.Fence))
	l := &leading{job: j, token: t, child: k, last: s}
	l.see(ctx)
	return l.verdict()
}
