package sqlfence

import (
	"context"
	"errors"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
)

// These are the SQLSTATE codes with which the guard refuses a statement.
const (
	CodeStale   = "LD003" // the fencing token is stale
	CodeNoFence = "LD004" // the scope or token is missing or invalid, or belongs to another scope
)

// MaxTries is the most attempts that [Run] and [Repeat] make for one transaction.
const MaxTries = 10

// stateOf is the SQLSTATE of a driver's error, empty for others.
func stateOf(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}

// staleText is how the function admit refuses; a scope id has no quotes.
var staleText = sync.OnceValue(func() *regexp.Regexp { // too large to compile at every start
	return regexp.MustCompile(`stale leader of "([^"]{1,256})": fence ([0-9]{1,16}), at least ([0-9]{1,16}) is required`)
})

// Translate converts [CodeStale] to a *[core.StaleError] and [CodeNoFence] to a *[core.Error]. Use it on the errors of
// your own statements on guarded tables. It returns other errors, and nil, unchanged.
func Translate(err error) error {
	switch stateOf(err) {
	case CodeStale:
		if m := staleText().FindStringSubmatch(err.Error()); m != nil {
			return &core.StaleError{Scope: m[1], Fence: number(m[2]), Required: number(m[3])}
		}
	case CodeNoFence:
		return &core.Error{Code: core.CodeInvalid, Field: "fence", Message: err.Error()}
	}
	return err
}

func number(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 64) // it matched
	return n
}

// repeatable is a transaction that may succeed when it is tried again: a serialization
// failure, or a deadlock.
func repeatable(err error) bool {
	s := stateOf(err)
	return s == "40001" || s == "40P01"
}

// Repeat calls try again after a serialization failure (40001) or a deadlock (40P01), with a short random delay. It
// stops after [MaxTries] attempts or when ctx ends, and returns the last error.
func Repeat(ctx context.Context, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if !repeatable(err) || n == MaxTries {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(rand.N(time.Duration(n) * 5 * time.Millisecond)):
		}
	}
}
