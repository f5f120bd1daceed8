package main

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// failure ends a row: rows panic with it, so that they read as the measurement they are.
type failure struct{ err error }

func must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func value[T any](v T, err error) T {
	must(err)
	return v
}

func recoverFailure(err *error) {
	if p := recover(); p != nil {
		f, ok := p.(failure)
		if !ok { // a bug in one row must not cost the results of the others
			f.err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		*err = f.err
	}
}

// each calls f for 0 to n-1, so many at the same time, and fails as the first of them does.
func each(n, together int, f func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	errs := make(chan error, min(n, together))
	for range cap(errs) {
		all.Go(func() {
			var err error
			defer func() { errs <- err }()
			defer recoverFailure(&err)
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				f(i)
			}
		})
	}
	all.Wait()
	for range cap(errs) {
		must(<-errs)
	}
}

// together does all of this at the same time.
func together(all ...func()) { each(len(all), len(all), func(i int) { all[i]() }) }

// patience is how long anything may take that is waited for.
const patience = time.Minute

// next waits for a value.
func next[T any](what string, from <-chan T) T {
	select {
	case v := <-from:
		return v
	case <-time.After(patience):
		panic(failure{fmt.Errorf("%s: not within %v", what, patience)})
	}
}

// await looks until a condition holds.
func await(what string, holds func() bool) {
	for end := time.Now().Add(patience); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			panic(failure{fmt.Errorf("%s: not within %v", what, patience)})
		}
	}
}
