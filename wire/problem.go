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

// ProblemContentType is the media type of a Problem.
const ProblemContentType = "application/problem+json"

// Problem is an RFC 9457 problem document.
type Problem struct {
	Type     string `json:"type"`
	Title    string `json:"title"`
	Status   int    `json:"status"`
	Detail   string `json:"detail,omitempty"`
	Instance string `json:"instance,omitempty"`
	Code     string `json:"code"`            // a core code, for programs
	Field    string `json:"field,omitempty"` // the wrong field
}

// Refusal is what a gRPC status says of a refused call.
type Refusal struct {
	Code     codes.Code
	Text     string
	Reason   string // the same for programs, like the code of a Problem
	Field    string // the wrong field
	Metadata map[string]string
	After    time.Duration // when to come back; 0: no hint
}

// Status has the details that docs/api.md names.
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

// ErrorDomain is the domain of the ErrorInfo in every refusal.
const ErrorDomain = "leadership.omnirelay"

// Codes of refusals that core knows nothing of: it asks nobody who they are.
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
	core.CodeInvalid:        {"The request is wrong", http.StatusBadRequest, codes.InvalidArgument},
	core.CodeNotFound:       {"There is no such thing", http.StatusNotFound, codes.NotFound},
	core.CodeConflict:       {"The request contradicts what is there", http.StatusConflict, codes.FailedPrecondition},
	core.CodeSessionEnded:   {"The session has ended", http.StatusGone, codes.FailedPrecondition},
	core.CodeNotLeader:      {"The session does not lead the scope at that fence", http.StatusConflict, codes.FailedPrecondition},
	core.CodeRetiring:       {"The scope is being retired", http.StatusConflict, codes.FailedPrecondition},
	core.CodeLimit:          {"A limit is reached", http.StatusUnprocessableEntity, codes.ResourceExhausted},
	core.CodeTooOld:         {"The retry came too late to be recognized", http.StatusConflict, codes.FailedPrecondition},
	core.CodeUnsupported:    {"Not every node understands the request yet", http.StatusNotImplemented, codes.Unimplemented},
	core.CodeUnavailable:    {"There is no registrar; the outcome is unknown", http.StatusServiceUnavailable, codes.Unavailable},
	core.CodeOverloaded:     {"Too much is in flight", http.StatusTooManyRequests, codes.ResourceExhausted},
	core.CodeHalted:         {"This node has stopped", http.StatusServiceUnavailable, codes.Unavailable},
	CodeDenied:              {"The caller may not do this", http.StatusForbidden, codes.PermissionDenied},
	CodeUnauthenticated:     {"The caller is not known", http.StatusUnauthorized, codes.Unauthenticated},
	core.CodeAlreadyStarted: {"The registry exists already", http.StatusConflict, codes.AlreadyExists},
}

// retryAfter is when to retry at a node that cannot serve for a while.
const retryAfter = time.Second

// RetryAfter returns when to retry a refused request; passes is false for codes that a retry
// would get again.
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
	return answer{"The node failed", http.StatusInternalServerError, codes.Internal}
}

// ProblemOf converts the error of a request for the path instance. An error that is not a
// *core.Error becomes an internal one without its text, which might say more than a caller
// may know.
func ProblemOf(err error, instance string) Problem {
	code, detail, field := refusal(err)
	a := answerTo(code)
	name := cmp.Or(string(code), "internal")
	return Problem{Type: "urn:omnirelay:problem:" + name, Title: a.title, Status: a.http,
		Detail: detail, Instance: instance, Code: name, Field: field}
}

// GRPCCode returns the gRPC status code of err; Internal if it has no core code.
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
