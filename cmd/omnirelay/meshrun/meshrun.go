// Package meshrun is not for use outside this module.
// It makes the decisions of omnirelay run: its defaults, how long it waits for a store and for an
// election, and its exit code. The command adds the flags, the credentials, the signals and the witness.
package meshrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/member/copylink"
)

const (
	// DefaultTTL is as long as the default maxElectionWindow allows, so that a command survives short network outages.
	// The client raises it for a cluster that needs more.
	DefaultTTL = 4 * time.Second
	// longGraceTTL is the default for a --grace that does not fit into DefaultTTL.
	longGraceTTL = 5 * time.Second
	// NoWaitTimeout is how long --no-wait waits for the cluster. It outlasts the election of a registrar.
	NoWaitTimeout = 10 * time.Second
)

// Run is one start of omnirelay run. A zero duration means that its flag was not given.
type Run struct {
	Job                             client.Job // without a key or a period, the command is a service or a lock
	Lock                            *bool      // nil if the flag was not given
	TTL, Grace, StopWithin, Timeout time.Duration
	Quiet                           bool
	// Note receives progress messages.
	Note func(text string)
	// OnStopped is [supervisor.Job.OnStopped].
	OnStopped func()
	// Hint returns the command line of another omnirelay command on the same registry.
	Hint func(words ...string) string

	began     time.Time        // when it began to open a store
	waited    time.Duration    // the part of the timeout that opening a store has taken
	gaveUpAt  time.Time        // of the timeout or the signal that ended the wait
	hurriedAt time.Time        // of the signal after which the exit must be prompt
	signals   <-chan os.Signal // that may cut Close short
}

func (r *Run) ttl() time.Duration {
	if r.Grace > DefaultTTL/2-DefaultTTL/10 {
		return cmp.Or(r.TTL, longGraceTTL)
	}
	return cmp.Or(r.TTL, DefaultTTL)
}

func (r *Run) isJob() bool { return r.Job.Key != "" || r.Job.Period != client.Period{} }

// isLock reports whether the command is a one-off task. A caller that does not wait cannot be a standby, so it is rarely a service.
func (r *Run) isLock() bool {
	if r.Lock != nil {
		return *r.Lock
	}
	return r.Job.Scope.NoWait && !r.isJob()
}

// limit is how long to wait for the election, or 0 for no limit.
func (r *Run) limit() time.Duration {
	if r.Job.Scope.NoWait {
		return cmp.Or(r.Timeout, NoWaitTimeout)
	}
	return r.Timeout
}

// Member returns o with the settings that the run's client needs.
func (r *Run) Member(o client.Options) client.Options {
	o.TTL, o.RaiseTTL = r.ttl(), r.TTL == 0
	o.Grace = r.StopWithin + o.TTL // the scope is held until the command is dead
	o.UnsignedTokens = true
	labels := map[string]string{}
	maps.Copy(labels, o.Labels)
	labels[registry.ExitsOnHandoverLabel] = "true"
	o.Labels = labels
	o.OnWaiting = func(w client.Waiting) {
		if !copylink.DescribesFailure(w.Detail) {
			r.Note(w.String())
		}
	}
	return o
}

// Supervise campaigns with c, and runs the command once it is elected. It returns nil for exit code 0, an *[Exit], or
// another error for exit code 1. The end of ctx does not stop it, because signals are for the command.
func (r *Run) Supervise(ctx context.Context, c *client.Client, command supervisor.Command, signals <-chan os.Signal, w *supervisor.Witness) error {
	ttl, pace := r.ttl(), r.ttl()
	if !r.began.IsZero() && ttl > core.MaxDirectTTL { // like the default lease of a job, it is for outlasting an outage
		pace = DefaultTTL
	}
	job := &supervisor.Job{
		Client: c, Work: r.Job, TTL: ttl, Margin: pace / 10, Grace: cmp.Or(r.Grace, pace/5), StopWithin: r.StopWithin,
		WaitFor: r.limit(), Waited: r.waited, Exits: true, Signals: signals, Note: r.Note, OnStopped: r.OnStopped, Witness: w, Command: command,
	}
	job.Work.Scope.AsLock, job.Work.CalledAt, job.Work.ExpectedWait = r.isLock(), r.began, r.limit()
	if r.hasShortLease() {
		r.signals, job.OnHurry = signals, func() { r.hurriedAt = time.Now() }
	}
	deadline := time.Now().Add(r.limit() - r.waited)
	code, err := job.Run(context.WithoutCancel(ctx))
	if err == nil && code != 0 && (r.Quiet || r.isJob()) {
		r.Note(fmt.Sprintf("the command failed with exit code %d", code)) // cron's mail does not show the code
	}
	if errors.Is(err, client.ErrLeaseLapsed) {
		r.noteRefusal(ctx, c)
	}
	if errors.Is(err, supervisor.ErrNotElected) {
		r.gaveUpAt = deadline
	} else if errors.As(err, new(*supervisor.Interrupted)) {
		r.gaveUpAt = time.Now()
	}
	return r.result(code, withoutMethodName(err))
}

// noteRefusal prints the client's last error if no node serves it, such as the refusal of a revoked credential.
func (r *Run) noteRefusal(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithCancel(ctx)
	cancel() // the exit must not wait for a node
	if why := c.Explain(ctx, r.Job.Scope.ID).Detail; strings.HasPrefix(why, "no node serves this process: ") {
		r.Note(why)
	}
}
