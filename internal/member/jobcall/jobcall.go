// Package jobcall has the errors of a job's call that only omnirelay run and the SDK tell apart.
package jobcall

// NotRun is the error of a call whose key must not run.
type NotRun struct {
	Scope, Key string
	Why        error
}

// Error names the key and the reason.
func (e *NotRun) Error() string { return e.Key + " of " + e.Scope + " was not run: " + e.Why.Error() }

// Unwrap returns the reason.
func (e *NotRun) Unwrap() error { return e.Why }

// Unstarted is the result of a job's function that has not started its command, so that the run uses no attempt. The call returns Why.
type Unstarted struct{ Why error }

// Error returns the text of the reason.
func (e Unstarted) Error() string { return e.Why.Error() }

// LastFailure is the result of a job's function whose process is about to exit. Nobody could release a long lease after that, so
// the call waits for the record, as it does after a success.
type LastFailure struct{ Why error }

// Error returns the text of the reason.
func (e LastFailure) Error() string { return e.Why.Error() }
