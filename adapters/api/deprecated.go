package api

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
)

// This file accepts the Grpc-Timeout header on HTTP requests, as release 0.1 did.

const timeoutHeader = "Grpc-Timeout"

var timeoutUnits = map[byte]time.Duration{'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond}

// withTimeoutHeader returns the context of an HTTP request, with the deadline of its Grpc-Timeout header, if any.
func withTimeoutHeader(r *http.Request) (context.Context, context.CancelFunc, error) {
	text := r.Header.Get(timeoutHeader)
	if text == "" {
		return r.Context(), func() {}, nil
	}
	n, err := strconv.ParseInt(text[:len(text)-1], 10, 64)
	unit := timeoutUnits[text[len(text)-1]]
	if err != nil || n < 0 || unit == 0 {
		return nil, nil, core.Invalid(timeoutHeader, "invalid timeout %q; want a number and a unit, such as 500m (milliseconds) or 2S", clip(text))
	}
	if n == 0 {
		return r.Context(), func() {}, nil // release 0.1 took this as no timeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(min(n, math.MaxInt64/int64(unit)))*unit)
	return ctx, cancel, nil
}
