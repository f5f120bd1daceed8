package core

import (
	"strings"
	"time"
)

// The results of a run of a job, as the API and the metrics name them.
const (
	RunRunning     = "running"
	RunSucceeded   = "succeeded"
	RunFailed      = "failed"
	RunInterrupted = "interrupted" // the leadership ended without a result
	RunWaiting     = "waiting"     // no run of the key has begun, and a caller has waited for it
)

// The verdicts on a key of a job. Only a key that is due may run.
const (
	KeyDue        = "due"
	KeyCompleted  = "completed"
	KeySuperseded = "superseded" // a later period of its schedule is waiting or has begun
	KeyExhausted  = "exhausted"  // the permitted runs have all ended without a success
	KeyUncertain  = "uncertain"  // keys that changed while the caller waited have been forgotten
	KeyRetired    = "retired"    // the scope was retired while the caller waited
)

// The problems of a job, besides [RunFailed] and [RunInterrupted].
const (
	JobHung    = "hung"    // a run takes longer than its limit or its period
	JobOverdue = "overdue" // there has been no success for one and a half periods, or for as long as the job allows
)

// CheckRunKey checks the key of a run: 1 to [MaxRunKey] bytes of printable UTF-8. The error names field.
func CheckRunKey(field, key string) error {
	if key == "" {
		return Invalid(field, "is empty; name the piece of work, for example by its date")
	}
	return CheckText(field, key, MaxRunKey)
}

// CheckJobPeriod checks how often a job is meant to run. The error names field.
func CheckJobPeriod(field string, period time.Duration) error {
	if period < MinJobPeriod {
		return Invalid(field, "is %v, want at least %v", period, MinJobPeriod)
	}
	return nil
}

// RunError returns the start of text in the form that the registry accepts as the description of a
// failed run.
func RunError(text string) string {
	text = strings.Map(func(r rune) rune {
		if controls(r) {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), MaxRunError)], "")
}
