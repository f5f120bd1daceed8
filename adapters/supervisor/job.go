package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/member/jobcall"
	"github.com/omnirelay/leadership/internal/system/clock"
	"github.com/omnirelay/leadership/internal/system/runenv"
)

var (
	// ErrLost is returned by [Job.Run] if the leadership ended, or a handover was requested, before the command exited.
	ErrLost = errors.New("leadership was lost")
	// ErrNotElected is returned by [Job.Run] if this process was not elected within Job.WaitFor.
	ErrNotElected = errors.New("not elected in time")
)

// NotElected is the error that [Job.Run] returns if Job.WaitFor has passed. It wraps [ErrNotElected].
type NotElected struct {
	// Why says what was in the way at that moment.
	Why client.Waiting
}

// Error says what was in the way.
func (n *NotElected) Error() string { return ErrNotElected.Error() + ": " + n.Why.Detail }

// Unwrap returns [ErrNotElected].
func (*NotElected) Unwrap() error { return ErrNotElected }

// Interrupted is the error that [Job.Run] returns if a signal arrives while the job waits to be elected.
type Interrupted struct{ Signal os.Signal }

// Error names the signal.
func (i *Interrupted) Error() string { return "interrupted by a signal: " + i.Signal.String() }

// Command describes the program that a [Job] runs.
type Command struct {
	// Args holds the program, which is looked up in PATH, and its arguments. It must not be empty.
	Args []string
	// Env is the environment. The job adds LEADERSHIP_SCOPE, LEADERSHIP_TERM and LEADERSHIP_FENCE. With a key or a period, it
	// also adds LEADERSHIP_KEY, LEADERSHIP_PERIOD_START (in Unix seconds) and LEADERSHIP_ATTEMPT.
	Env []string
	// Stdin, Stdout and Stderr are passed to the program. They must not be nil.
	Stdin, Stdout, Stderr *os.File
	// Site is the result of [Survey].
	Site Site

	witness *os.File // the socket of the job's witness, which the helpers inherit
	pause   pauseRule
}

// Job runs a command once, while this process leads a scope.
type Job struct {
	// Client campaigns for the scope. If its Options.Grace is set, that must be longer than StopWithin.
	// Its Options.Labels should set "exits-on-handover" to "true", so that the cluster refuses to
	// cancel a handover for which the command is already stopping. The caller must close it.
	Client *client.Client
	// Work names the scope to lead, which must have an ID. With a key or a period, the command runs to success only once among all
	// jobs; see [client.Client.RunJob]. After MaxRunTime, it is asked to stop as in a handover.
	//
	// Without a key or a period, the command is a service, or a one-off task if Scope.AsLock is set. If such a task fails, only the
	// caller is told. Attempts and MaxRunTime must then be 0, and the other fields have no effect.
	Work client.Job
	// TTL is the TTL of the client's session. A command that a signal such as SIGSTOP has stopped for this long is killed,
	// and the leadership is lost, unless the job has a key or a period or is a lock.
	TTL time.Duration
	// Margin is how long before the end of an unrenewed lease the command is killed. Grace is how long before that it
	// gets SIGTERM. Together they may be at most half the TTL.
	Margin, Grace time.Duration
	// StopWithin is how long the command and its descendants may take to exit after a handover is requested. If the
	// operator's deadline expires first, they are killed then. It is also the time between SIGTERM and SIGKILL for
	// descendants that outlive the command. With a key or a period, a command that exits this soon after SIGHUP or
	// SIGQUIT counts as asked to stop.
	StopWithin time.Duration
	// WaitFor limits the wait to be elected. Zero means no limit. A first try, or a request that may have won the scope, gets up
	// to 5 s more while the registry keeps answering. If it wins, the command runs.
	WaitFor time.Duration
	// Waited is how much of WaitFor has passed before Run, for example in opening a store. It may be more than all of it.
	Waited time.Duration
	// Exits says that the process closes the client and exits after Run. Run then waits for the record of a failure under a long
	// lease, which nobody could release later, and leaves the clean-up after a timeout to [client.Client.Close].
	Exits bool
	// Command is the program to run.
	Command Command
	// Witness, if not nil, is the result of [StartWitness] for Client's options. A job never uses a shared witness,
	// because that would not wait for the command.
	Witness *Witness
	// Signals are passed on to the command; see [Forwarded]. Pass a buffered channel directly from [os/signal.Notify],
	// so that a run which SIGTERM has stopped is never taken for a success.
	Signals <-chan os.Signal
	// Note receives progress messages for the user. It must not be nil, and must not block: the command's deadline is
	// not extended meanwhile.
	Note func(text string)
	// OnStopped, if not nil, is called if a run with a key or a period fails only because its command was asked to stop. Run then
	// returns 0 and no error, as after a success.
	OnStopped func()
	// OnHurry, if not nil, lets Run return without the registry's answer after a signal to stop, unless a success is being
	// recorded. Run calls it when it stops waiting.
	OnHurry func()

	start    func(Command, schedule) (*child, error) // replaced by tests; nil means start
	boottime func() int64                            // replaced by tests; nil means the kernel's
}

// Validate returns an error if the job's durations are negative or do not fit into the TTL.
func (j *Job) Validate() error {
	switch {
	case j.Work.Key != "" && j.Work.Period != client.Period{}:
		return errors.New("both a key and a period are set; use one of them")
	case j.Work.Scope.AsLock && j.once():
		return errors.New("a lock has no key or period; use either a lock or a job")
	case !j.once() && (j.Work.Attempts != 0 || j.Work.MaxRunTime != 0):
		return errors.New("a limit on attempts or on the run time needs a key or a period")
	case j.Margin <= 0 || j.Grace < 0:
		return fmt.Errorf("grace: the margin (%v) must be positive, and the grace period (%v) must not be negative", j.Margin, j.Grace)
	case j.Margin+j.Grace > j.TTL/2:
		return fmt.Errorf("grace: %v plus the safety margin of %v is more than half the TTL of %v; use a shorter grace period or a longer TTL", j.Grace, j.Margin, j.TTL)
	case j.StopWithin < 0 || j.WaitFor < 0:
		return fmt.Errorf("the time to stop (%v) and the time to wait for election (%v) must not be negative", j.StopWithin, j.WaitFor)
	}
	return nil
}

// Run campaigns for the scope and starts the command once this process is elected. It returns after the command and
// all its descendants have ended and the scope was released. If the command exited while this process was the leader,
// Run returns its exit code. Otherwise it returns an error that wraps [ErrLost], [client.ErrBusy], *[NotElected] or
// *[Interrupted], or that says why the registry refused or the command could not start.
//
// With a key or a period, Run returns 0 without starting the command if the key is completed. A run completes its key
// if the command exits with 0 without having been asked to stop. If the cluster does not confirm that record, the
// error wraps [client.ErrNotRecorded]. It may also wrap the other errors of [client.Client.RunJob], and
// [client.ErrRunTooLong].
func (j *Job) Run(ctx context.Context) (code int, err error) {
	if err := j.Validate(); err != nil {
		return 0, err
	}
	if m := runenv.From(ctx); m != nil {
		j = j.on(m)
	}
	began := cmp.Or(j.Work.CalledAt, time.Now())
	c := j.campaign(ctx)
	e, err := j.awaitElection(c)
	if err != nil {
		c.abandon(err)
		if errors.Is(err, errCompleted) {
			j.Note("not running the command: " + j.keyBetween(began, time.Now()) + " of " + j.Work.Scope.ID + " has already succeeded")
			return 0, nil
		}
		return 0, err
	}
	l := j.lead(e)
	code, err = l.verdict()
	if l.cutShort || errors.Is(err, client.ErrLeaseLapsed) {
		client.ReportLapse(e.ctx)
	}
	failure := err
	switch {
	case err != nil:
	case code != 0:
		failure = fmt.Errorf("exit code %d", code)
	case l.interrupted != nil && j.once():
		failure = &Interrupted{l.interrupted}
		j.Note("the command was asked to stop, so its run does not count as a success")
		if j.OnStopped != nil {
			j.OnStopped()
		}
	}
	if failure != nil && j.isService() && !l.askedToStop() {
		client.ReportFailure(e.ctx)
	}
	if _, leads := j.left(e.token); leads && failure != nil && l.interrupted == nil && j.Exits {
		failure = jobcall.LastFailure{Why: failure}
	}
	if l.interrupted != nil && j.hurry() {
		c.withdraw(nil)
	}
	if unrecorded := c.finish(failure); failure == nil {
		return 0, unrecorded
	}
	return code, err
}

// once reports whether the job's runs are recorded.
func (j *Job) once() bool { return j.Work.Key != "" || j.Work.Period != client.Period{} }

// isService reports whether the scope needs a running command at all times.
func (j *Job) isService() bool { return !j.once() && !j.Work.Scope.AsLock }

// hurry calls OnHurry, and reports whether there is one.
func (j *Job) hurry() bool {
	if j.OnHurry != nil {
		j.OnHurry()
	}
	return j.OnHurry != nil
}

// keyBetween names the key of a call for a message. If a period began during the call, only the client knows which it chose.
func (j *Job) keyBetween(began, ended time.Time) string {
	if j.Work.Key != "" {
		return j.Work.Key
	}
	if start := j.Work.Period.Start(began); start.Equal(j.Work.Period.Start(ended)) {
		return start.Format(time.RFC3339Nano)
	}
	return "this run's period"
}

// describe returns the environment variables that tell the command which work to do, and warns if that may be a repetition.
func (j *Job) describe(run client.JobRun) []string {
	if run.MayRepeat {
		j.Note("the cluster has forgotten old keys of " + j.Work.Scope.ID + "; if " + run.Key + " is one of them, it is running again")
	}
	start := "" // not left out, or the command would inherit that of an outer job
	if !run.PeriodStart.IsZero() {
		start = strconv.FormatInt(run.PeriodStart.Unix(), 10)
	}
	return []string{"LEADERSHIP_KEY=" + run.Key, "LEADERSHIP_PERIOD_START=" + start, "LEADERSHIP_ATTEMPT=" + strconv.Itoa(run.Attempt)}
}

// election is what the function of client.Client.Run is called with.
type election struct {
	ctx   context.Context
	token client.Token
	// revoked is closed when the leadership is lost. Unlike ctx, it stays open while a handover is under way.
	revoked <-chan struct{}
}

// awaitElection is like await, and ends with a *[NotElected] after WaitFor.
func (j *Job) awaitElection(c *campaign) (election, error) {
	waiting, stop := context.WithCancelCause(c.ctx)
	defer stop(nil)
	if began := time.Now().Add(-j.Waited); j.WaitFor > 0 {
		go func() {
			if why, timedOut := j.Client.WaitAtMost(waiting, j.Work.Scope.ID, began, j.WaitFor); timedOut {
				stop(&NotElected{Why: why})
			}
		}()
	}
	return j.await(waiting, c.elected)
}

// await returns the election, or why there will be none. A signal that it has not taken is for the command.
func (j *Job) await(ctx context.Context, elected <-chan election) (election, error) {
	for {
		select {
		case e := <-elected:
			return e, nil
		case s := <-j.Signals:
			if ends(s) {
				return election{}, &Interrupted{s}
			}
		case <-ctx.Done():
			return election{}, context.Cause(ctx)
		}
	}
}

// tick is how often the fuse is told what is left of a lease that is about to end.
func (j *Job) tick() time.Duration { return max(j.TTL/20, 5*time.Millisecond) }

// now reads the clock of the schedules.
func (j *Job) now() int64 {
	if j.boottime != nil {
		return j.boottime()
	}
	return clock.Boottime()
}

// left is the schedule of what is left of a leadership; false: nothing is.
func (j *Job) left(t client.Token) (schedule, bool) {
	now := j.now() // before the lease is asked for
	for _, h := range j.Client.Held() {
		if h.Scope == t.Scope && h.Fence == t.Fence {
			return scheduleOf(now, h.Remaining, j.Margin, j.Grace), true
		}
	}
	return schedule{}, false
}

// lead runs the command under a leadership, and returns when nothing of it lives.
func (j *Job) lead(e election) *leading {
	t := e.token
	s, leads := j.left(t)
	if !leads {
		return &leading{lost: cmp.Or(context.Cause(e.ctx), client.ErrLeaseLapsed)}
	}
	c := j.Command
	c.pause = pauseRule{Limit: j.TTL, Keeps: !j.isService()}
	c.Env = append(c.Env[:len(c.Env):len(c.Env)],
		"LEADERSHIP_SCOPE="+t.Scope, "LEADERSHIP_TERM="+strconv.FormatUint(t.Term, 10), "LEADERSHIP_FENCE="+strconv.FormatUint(t.Fence, 10))
	if run, ok := client.JobRunOf(e.ctx); ok {
		c.Env = append(c.Env, j.describe(run)...)
	}
	j.Client.DisableWitness()
	var err error
	if c.witness, err = j.Witness.hold(); err != nil {
		return &leading{err: fmt.Errorf("the command was not started: %w", err)}
	}
	begin := start
	if j.start != nil {
		begin = j.start
	}
	k, err := begin(c, s)
	if err != nil {
		return &leading{err: fmt.Errorf("the command was not started: %w", err)}
	}
	defer close(k.orders)
	j.Note(fmt.Sprintf("leading %s, term %d, fence %d", t.Scope, t.Term, t.Fence))
	l := &leading{job: j, token: t, child: k, last: s}
	l.see(e)
	return l
}
