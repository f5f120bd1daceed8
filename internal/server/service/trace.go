package service

import (
	"context"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// TraceHeader is the header of W3C Trace Context.
const TraceHeader = "traceparent"

// traceparent has a version, a trace id, a parent id and flags. Later versions may append fields.
var traceparent = lazy.Regexp(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}(-|$)`)

type traceKey struct{}

// WithTrace returns a context that carries the values of an HTTP request's [TraceHeader].
func WithTrace(ctx context.Context, values []string) context.Context {
	return context.WithValue(ctx, traceKey{}, values)
}

// traceOf returns a call's traceparent, or "" unless it has exactly one that is valid.
func traceOf(ctx context.Context) string {
	values, overHTTP := ctx.Value(traceKey{}).([]string)
	if !overHTTP {
		values = metadata.ValueFromIncomingContext(ctx, TraceHeader)
	}
	if len(values) != 1 {
		return ""
	}
	m := traceparent().FindStringSubmatch(values[0])
	if m == nil || m[1] == "ff" || m[1] == "00" && m[4] != "" || strings.Trim(m[2], "0") == "" || strings.Trim(m[3], "0") == "" {
		return ""
	}
	return strings.TrimSuffix(m[0], "-")
}
