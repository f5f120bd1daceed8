// Package safely turns a panic into an error, so that one caller cannot end a node. The loop that keeps the registry runs on no
// caller's goroutine, so no panic can leave the registry half changed.
package safely

import (
	"fmt"
	"runtime/debug"
)

// Call returns the error of f, or its panic with the stack.
func Call(f func() error) (err error) {
	defer func() {
		if what := recover(); what != nil {
			err = fmt.Errorf("panic: %v\n%s", what, debug.Stack())
		}
	}()
	return f()
}

// Go runs [Call] in a new goroutine, which ends even if nobody receives the result.
func Go(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- Call(f) }()
	return done
}
