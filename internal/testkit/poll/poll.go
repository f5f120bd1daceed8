// Package poll lets a test wait for a condition that another goroutine or process brings about.
// It works in real time and in the virtual time of [testing/synctest]. Only tests may use it.
package poll

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// Limit is how long [Until] and [UntilNil] wait. It leaves time for a slow, busy machine.
const Limit = time.Minute

// The pause between two checks grows, so that a short wait ends soon and a long one costs little CPU time.
const (
	firstPause   = time.Millisecond
	longestPause = 10 * time.Millisecond
)

var errFalse = errors.New("the condition is false")

// For calls check until it returns nil. After limit, it returns an error that wraps the last error of check.
// The last call starts after the limit, so a process that was not scheduled for a while does not fail early.
func For(limit time.Duration, check func() error) error {
	start := time.Now()
	for {
		waited := time.Since(start)
		err := check()
		if err == nil {
			return nil
		}
		if waited >= limit {
			return fmt.Errorf("not within %v: %w", limit, err)
		}
		time.Sleep(min(firstPause+waited/10, longestPause))
	}
}

// Until waits until holds returns true, and fails the test after [Limit]. what names the condition.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Within(t, Limit, what, holds)
}

// Within is [Until] with a limit of the caller's choice.
func Within(t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	err := For(limit, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%s: not within %v", what, limit)
	}
}

// UntilNil waits until check returns nil, and fails the test after [Limit] with the last error.
func UntilNil(t testing.TB, what string, check func() error) {
	t.Helper()
	if err := For(Limit, check); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}
