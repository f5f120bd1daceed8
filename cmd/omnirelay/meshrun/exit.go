package meshrun

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/member/jobcall"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// The exit codes of omnirelay run, besides the command's own. Those from 64 on follow sysexits(3), and the last is that of
// timeout(1).
const (
	ExitTimedOut    = 2  // another process still leads
	exitLost        = 3  // leadership was lost before the command had ended
	ExitUnavailable = 69 // not elected, and no other leader is known
	exitLimited     = 71 // not elected because of a limit of the cluster
	exitNotRecorded = 74 // the command succeeded, but the cluster has not confirmed the record
	ExitBusy        = 75 // another process leads or a cordon applies, and --no-wait was given
	exitSuperseded  = 79
	exitNoAttempts  = 80
	exitRunTooLong  = 124
)

// UnknownCA is the TLS alert of a node that does not trust the CA of a client's certificate. gRPC keeps only its text.
const UnknownCA = "remote error: tls: unknown certificate authority"

// UnknownCAAdvice explains [UnknownCA].
const UnknownCAAdvice = "the node does not trust the CA of this client's certificate; use a certificate from a trusted CA, or check tls.ca and access.issuers on the node"

// Exit is an error that settles the exit code. Without a cause nothing is printed.
type Exit struct {
	Code  int
	Cause error
}

// Error returns the text of the cause.
func (e *Exit) Error() string { return fmt.Sprint(e.Cause) }

// Signalled returns the exit of a process that a signal has ended.
func Signalled(s syscall.Signal) *Exit { return &Exit{Code: 128 + int(s)} }

// withoutMethodName removes the name of the SDK's method from an error, because the user of a command did not call it.
func withoutMethodName(err error) error {
	if cause := errors.Unwrap(err); cause != nil {
		switch strings.TrimSuffix(err.Error(), cause.Error()) {
		case "client: RunJob: ", "client: Run: ":
			return cause
		}
	}
	return err
}

// result returns the exit code for the way in which the job ended.
func (r *Run) result(code int, err error) error {
	var late *supervisor.NotElected
	var interrupted *supervisor.Interrupted
	switch {
	case err == nil && code == 0:
		return nil
	case err == nil:
		return &Exit{Code: code}
	case errors.Is(err, supervisor.ErrLost):
		return &Exit{exitLost, err}
	case errors.Is(err, client.ErrBusy):
		return &Exit{ExitBusy, err}
	case errors.Is(err, client.ErrNotRecorded):
		return &Exit{exitNotRecorded, err}
	case errors.Is(err, client.ErrSuperseded):
		return &Exit{exitSuperseded, err}
	case errors.Is(err, client.ErrNoAttemptsLeft):
		return &Exit{exitNoAttempts, fmt.Errorf("%w; raise --attempts, or reset the count with %s", err, r.howToForget(err))}
	case errors.Is(err, client.ErrRunTooLong):
		return &Exit{exitRunTooLong, fmt.Errorf("%w (--max-run-time)", err)}
	case errors.As(err, &late):
		return r.notElected(late.Why)
	case errors.As(err, &interrupted):
		if s, ok := interrupted.Signal.(syscall.Signal); ok {
			return Signalled(s)
		}
	}
	return err
}

// howToForget returns the command that forgets the key which the client's error says was not run.
func (r *Run) howToForget(err error) string {
	words, key := []string{"jobs", "forget", "--scope", r.Job.Scope.ID}, r.Job.Key
	if refused, ok := errors.AsType[*jobcall.NotRun](err); ok && key == "" {
		key, words = refused.Key, append(words, "--schedule", r.Job.Period.String())
	}
	return r.Hint(append(words, shellword.Name(key))...)
}

// notElected returns the exit code for what kept this process from being elected within --timeout.
func (r *Run) notElected(why client.Waiting) error {
	code, advice := ExitUnavailable, "; "+r.Hint("status")+" shows what is wrong"
	switch {
	case why.Obstacle == client.Led && r.Job.Scope.NoWait:
		code, advice = ExitBusy, ""
	case why.Obstacle == client.Led:
		code, advice = ExitTimedOut, ""
	case why.Obstacle == client.Limited:
		code, advice = exitLimited, ""
	case strings.Contains(why.Detail, UnknownCA):
		advice = "; " + UnknownCAAdvice
	}
	return &Exit{code, fmt.Errorf("timed out: not elected to lead %s within %v: %s%s", r.Job.Scope.ID, r.limit(), why.Detail, advice)}
}
