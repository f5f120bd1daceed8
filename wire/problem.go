package wire

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
)

// ProblemContentType is the media type of a [Problem].
const ProblemContentType = "application/problem+json"

// Problem is an RFC 9457 problem document, which the HTTP API returns for every error.
type Problem struct {
	Type     string `json:"type"`
	Title    string `json:"title"`
	Status   int    `json:"status"`
	Detail   string `json:"detail,omitempty"`
	Instance string `json:"instance,omitempty"`
	Code     string `json:"code"`            // a [core.Code]
	Field    string `json:"field,omitempty"` // the field that caused the error
}

// Refusal describes a gRPC error and its details.
type Refusal struct {
	Code     codes.Code
	Text     string
	Reason   string // the error code, as in [Problem]
	Field    string // the field that caused the error
	Metadata map[string]string
	After    time.Duration // how long to wait before a retry, or 0
}

// Status returns the gRPC status for r. It has an ErrorInfo detail, a BadRequest detail if Field is set, and a
// RetryInfo detail if After is set.
func (r *Refusal) Status() *status.Status {
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: r.Reason, Domain: ErrorDomain, Metadata: r.Metadata}}
	if r.Field != "" {
		details = append(details, &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: r.Field, Description: r.Text}}})
	}
	if r.After > 0 {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(r.After)})
	}
	plain := status.New(r.Code, r.Text)
	if st, err := plain.WithDetails(details...); err == nil {
		return st
	}
	return plain
}

// ErrorDomain is the domain of the ErrorInfo detail in every gRPC error.
const ErrorDomain = "leadership.omnirelay"

// These codes report failed authorization and failed authentication.
const (
	CodeDenied          core.Code = "denied"
	CodeUnauthenticated core.Code = "unauthenticated"
)

// answer is a code's representation in each API.
type answer struct {
	title string
	http  int
	grpc  codes.Code
}

var answers = map[core.Code]answer{
	core.CodeInvalid:        {"Invalid request", http.StatusBadRequest, codes.InvalidArgument},
	core.CodeNotFound:       {"Not found", http.StatusNotFound, codes.NotFound},
	core.CodeConflict:       {"Conflict with the current state", http.StatusConflict, codes.FailedPrecondition},
	core.CodeSessionEnded:   {"The session has ended", http.StatusGone, codes.FailedPrecondition},
	core.CodeNotLeader:      {"The session does not hold this leadership", http.StatusConflict, codes.FailedPrecondition},
	core.CodeStale:          {"The fencing token is stale", http.StatusConflict, codes.FailedPrecondition},
	core.CodeRetiring:       {"The scope is being retired", http.StatusConflict, codes.FailedPrecondition},
	core.CodeLimit:          {"A limit is reached", http.StatusUnprocessableEntity, codes.ResourceExhausted},
	core.CodeTooOld:         {"The retry came too late to be recognized", http.StatusConflict, codes.FailedPrecondition},
	core.CodeUnsupported:    {"The cluster does not support the request", http.StatusNotImplemented, codes.Unimplemented},
	core.CodeUnavailable:    {"Unavailable; the outcome is unknown", http.StatusServiceUnavailable, codes.Unavailable},
	core.CodeOverloaded:     {"Too many requests", http.StatusTooManyRequests, codes.ResourceExhausted},
	core.CodeHalted:         {"This node has stopped", http.StatusServiceUnavailable, codes.Unavailable},
	CodeDenied:              {"Permission denied", http.StatusForbidden, codes.PermissionDenied},
	CodeUnauthenticated:     {"Authentication required", http.StatusUnauthorized, codes.Unauthenticated},
	core.CodeAlreadyStarted: {"The registry already exists", http.StatusConflict, codes.AlreadyExists},
}

// retryAfter is when to retry at a node that cannot serve for a while.
const retryAfter = time.Second

// RetryAfter returns how long to wait before retrying a request that failed with this code. The second result is
// false if the error is not temporary.
func RetryAfter(code core.Code) (after time.Duration, passes bool) {
	switch code {
	case core.CodeUnavailable, core.CodeOverloaded, core.CodeHalted, core.CodeRetiring:
		return retryAfter, true
	}
	return 0, false
}

// answerTo returns the answer for a code, or an internal error if the code is unknown.
func answerTo(code core.Code) answer {
	if a, ok := answers[code]; ok {
		return a
	}
	return answer{"Internal error", http.StatusInternalServerError, codes.Internal}
}

// ProblemOf converts the error of a request whose path is instance. Any error other than a *[core.Error] becomes an
// internal error without its text, because that text could reveal too much.
func ProblemOf(err error, instance string) Problem {
	code, detail, field := refusal(err)
	a := answerTo(code)
	name := cmp.Or(string(code), "internal")
	return Problem{Type: "urn:omnirelay:problem:" + name, Title: a.title, Status: a.http,
		Detail: detail, Instance: instance, Code: name, Field: field}
}

// GRPCCode returns the gRPC status code for err. It returns [codes.Internal] unless err is a *[core.Error] with a
// known code.
func GRPCCode(err error) codes.Code {
	code, _, _ := refusal(err)
	return answerTo(code).grpc
}

func refusal(err error) (code core.Code, detail, field string) {
	var e *core.Error
	if !errors.As(err, &e) {
		return core.CodeOK, "", ""
	}
	return e.Code, e.Message, e.Field
}
