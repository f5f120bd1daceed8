package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// leading is the time from the start of a command to the death of all its descendants.
type leading struct {
	job   *Job
	token client.Token
	child *child
	last  schedule // told to the fuse

	// settled fires when the processes that CMD left behind must be asked to stop, and patience when all must be killed.
	settled, patience <-chan time.Time
	terminated        bool      // SIGTERM was sent
	interrupted       os.Signal // the signal that has asked CMD to stop, if it was sent before CMD had exited
	// ambiguous is the last SIGHUP or SIGQUIT, and ambiguousAt its time. Some commands stop on these signals, and others
	// reload or print their stacks.
	ambiguous   os.Signal
	ambiguousAt int64

	told     bool // CMD was told to end since the lease was about to: it is not extended any more
	cutShort bool // that happened before CMD had exited
	paused   bool // CMD was killed because it stayed stopped
	lost     error
	ended    bool
	code     int
	err      error
}

// see returns when nothing of the command lives.
func (l *leading) see(e election) {
	refine := time.NewTimer(l.job.tick()) // the lease may have been renewed while the helpers started
	defer refine.Stop()
	renewed := client.NextRenewal(e.ctx)
	extend := func() {
		renewed = client.NextRenewal(e.ctx) // first, so that no renewal is missed
		l.extend()
		refine.Reset(l.last.refineAfter(l.job.now(), l.job.tick()))
	}
	lost, revoked, reports := e.ctx.Done(), (<-chan struct{})(nil), l.child.reports
	for {
		select {
		case <-renewed:
			extend()
		case <-refine.C:
			extend()
		case r, more := <-reports:
			if !more {
				reports = nil
				continue
			}
			if l.heed(r); l.cutShort { // now, because an eviction may release the scope before the command exits
				client.ReportLapse(e.ctx)
			}
		case s := <-l.job.Signals:
			l.pass(s)
		case <-lost:
			lost = nil
			for len(reports) > 0 { // the command may have ended before
				l.heed(<-reports)
			}
			if l.lose(context.Cause(e.ctx)) {
				revoked = e.revoked
			}
		case <-revoked:
			revoked, l.patience = nil, nil
			l.child.kill() // before the note, which may block
			l.job.Note("the leadership ended before the command had exited; killing the command")
		case <-l.settled:
			l.stop()
			l.job.Note(fmt.Sprintf("the command has exited but left processes running; asking them to stop, and killing them after %v", l.job.StopWithin))
		case <-l.patience:
			revoked = nil
			l.child.kill()
			if l.ended {
				l.job.Note(fmt.Sprintf("the command's descendants did not exit within %v; killing them", l.job.StopWithin))
			} else {
				l.job.Note(fmt.Sprintf("the command did not exit within %v; killing it", l.job.StopWithin))
			}
		case <-l.child.dead:
			for r := range l.child.reports { // to the end of the line
				l.heed(r)
			}
			return
		}
	}
}

// pass hands a signal to CMD.
func (l *leading) pass(s os.Signal) {
	if s, ok := s.(syscall.Signal); ok {
		l.terminated = l.terminated || s == syscall.SIGTERM
		if !l.ended && (s == syscall.SIGTERM || s == syscall.SIGINT) {
			l.interrupted = s
		}
		if s == syscall.SIGHUP || s == syscall.SIGQUIT {
			l.ambiguous, l.ambiguousAt = s, l.job.now()
		}
		l.child.send(order{Signal: s})
	}
}

// passEarlierSignals handles the signals that were sent to this process before now. A service manager signals this
// process and then CMD, and the report of CMD's exit can overtake the first signal.
func (l *leading) passEarlierSignals() {
	if l.job.start == nil { // a simulated machine gets no signals from the kernel
		awaitHandlers()
		barrier := make(chan os.Signal, 1)
		signal.Notify(barrier, syscall.SIGTERM)
		signal.Stop(barrier) // waits until the runtime has delivered the signals that it has handled
	}
	for range len(l.job.Signals) {
		l.pass(<-l.job.Signals)
	}
}

// stop sends SIGTERM and starts the wait for SIGKILL, unless that wait has begun.
func (l *leading) stop() {
	if l.patience == nil {
		l.pass(syscall.SIGTERM)
		l.settled, l.patience = nil, time.After(l.job.StopWithin)
	}
}

// maxSettle limits how long the descendants of a command that has exited are left alone. A filter such as
// `exec > >(tee log)` needs a moment to write its last lines, and SIGTERM would lose them.
const maxSettle = time.Second

// windDown decides how long the descendants may outlive CMD, which has just exited.
func (l *leading) windDown() {
	switch {
	case l.patience != nil || l.told: // they have a deadline already
	case l.terminated:
		l.patience = time.After(l.job.StopWithin)
	default:
		l.settled = time.After(min(l.job.Grace, maxSettle))
	}
}

// extend tells the fuse what is left of the lease.
func (l *leading) extend() {
	if s, leads := l.job.left(l.token); leads && !l.told {
		l.last = s
		l.child.send(order{Schedule: s})
	}
}

func (l *leading) heed(r report) {
	switch {
	case r.Note != "":
		l.job.Note(r.Note)
	case r.Failed != "":
		l.err = fmt.Errorf("the command was not started: %s", r.Failed)
	case r.Told:
		l.told, l.cutShort = true, l.cutShort || !l.ended
		l.job.Note(fmt.Sprintf("the lease was not renewed in time; the command was asked to stop and will be killed within %v", l.job.Grace))
		l.miss(client.ErrLeaseLapsed)
	case r.Paused && l.job.isService():
		l.paused = true
	case r.Paused:
		l.job.Note(fmt.Sprintf("the command has been stopped by a signal for %v, and still holds %s; send it SIGCONT, or end this process", l.job.TTL, l.token.Scope))
	case r.Ended:
		// A signal turns the success of a job into a failure, and the failure of a service into a requested stop.
		if l.job.once() == (r.Code == 0) && l.job.Signals != nil {
			l.passEarlierSignals()
		}
		if l.job.once() && r.Code == 0 && l.interrupted == nil && time.Duration(r.At-l.ambiguousAt) <= l.job.StopWithin {
			l.interrupted = l.ambiguous // nil without such a signal
		}
		l.ended, l.code = true, r.Code
		l.windDown()
	}
}

// miss notes why leadership was lost, if the command has not ended before.
func (l *leading) miss(why error) {
	if l.lost == nil && !l.ended {
		l.lost = why
	}
}

// lose ends the command: with SIGTERM in a handover or when its time is up, and else at once.
func (l *leading) lose(why error) (handover bool) {
	l.miss(why)
	if !errors.Is(why, client.ErrHandOver) && !errors.Is(why, client.ErrRunTooLong) {
		l.child.kill()
		return false
	}
	l.job.Note(fmt.Sprintf("%v; asking the command to stop, and killing it after %v, or sooner if the operator set a deadline", why, l.job.StopWithin))
	l.stop()
	return true
}

// askedToStop reports whether a signal, a handover or the loss of the leadership came before the command's exit. A service manager
// may send SIGTERM to the command first.
func (l *leading) askedToStop() bool {
	return l.interrupted != nil || l.lost != nil || l.ended && l.code == 128+int(syscall.SIGTERM)
}

// verdict is what the job comes to.
func (l *leading) verdict() (int, error) {
	switch {
	case l.err != nil:
		return 0, l.err
	case errors.Is(l.lost, client.ErrRunTooLong):
		return 0, l.lost
	case l.lost != nil:
		return 0, fmt.Errorf("%w: %w", ErrLost, l.lost)
	case l.paused:
		return 0, fmt.Errorf("%w: the command was killed because a signal had stopped it for the TTL of %v; "+
			"to pause a command for longer, raise the TTL or run it as a lock", ErrLost, l.job.TTL)
	case l.ended:
		return l.code, nil
	case l.job.now() >= l.last.KillAt:
		return 0, fmt.Errorf("%w: %w", ErrLost, client.ErrLeaseLapsed)
	}
	return 0, fmt.Errorf("the command was killed because a helper process died; do not kill %s", helpers)
}
