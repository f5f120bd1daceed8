package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/telemetry"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/wire"
)

// refusal is a core.Error with what either protocol tells beside it.
type refusal struct {
	problem   *core.Error
	after     time.Duration     // when to come back; 0: a retry would fare the same
	elsewhere map[string]string // another node that may serve
	status    int               // of HTTP; 0: that of the code
	header    http.Header
	stale     *core.StaleError // the details of a stale fencing token
}

func (r *refusal) Error() string { return r.problem.Error() }
func (r *refusal) Unwrap() error { return r.problem }

func refuse(status int, code core.Code, field, format string, args ...any) *refusal {
	return &refusal{problem: &core.Error{Code: code, Field: field, Message: fmt.Sprintf(format, args...)}, status: status, header: http.Header{}}
}

// later is a refusal of a node that cannot serve for some time.
func later(code core.Code, after time.Duration, format string, args ...any) *refusal {
	return &refusal{problem: core.Refuse(code, format, args...), status: http.StatusServiceUnavailable, after: after}
}

// turnedAway names for the metrics the refusals that are not about what was asked.
var turnedAway = map[core.Code]string{wire.CodeUnauthenticated: "unauthenticated", wire.CodeDenied: "forbidden", core.CodeOverloaded: "busy"}

// refusalOf counts an error and says what its caller is told. An error that is no refusal goes to the log instead: it
// may tell more than a caller should know.
func (s *Server) refusalOf(api, call string, err error) (r refusal) {
	if own, is := errors.AsType[*refusal](err); is {
		r = *own
	} else if !errors.As(err, &r.problem) {
		s.o.Logger.Error("call failed", "call", clip(call), "error", err)
		r.problem = &core.Error{Code: "internal", Message: "internal error; see this node's log"}
	}
	usual, _ := wire.RetryAfter(r.problem.Code)
	r.after = cmp.Or(r.after, usual)
	reason := turnedAway[r.problem.Code]
	if exceeded, is := errors.AsType[*access.Exceeded](err); is {
		reason, r.after = "rate", cmp.Or(exceeded.RetryAfter, usual) // a caller that is over its own limits is sent nowhere
	} else if c := r.problem.Code; c == core.CodeUnavailable || c == core.CodeOverloaded || c == core.CodeHalted {
		r.elsewhere = ifSet(s.o.Hint)
	}
	s.o.Metrics.RequestRefused(api, reason)
	return r
}

func ofContext(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// statusOf makes a gRPC status of an error.
func (s *Server) statusOf(method string, err error) error {
	if _, is := status.FromError(err); is {
		return err // nil, or of grpc itself
	}
	if ofContext(err) {
		return status.FromContextError(err).Err()
	}
	r := s.refusalOf(telemetry.APIGRPC, method, err)
	e := r.problem
	told := &wire.Refusal{Code: wire.GRPCCode(e), Text: e.Message, Reason: string(e.Code), Field: e.Field, After: r.after, Metadata: r.elsewhere}
	if e.Field != "" {
		told.Text = e.Field + ": " + e.Message
	}
	if denied, is := errors.AsType[*access.Denied](err); is {
		told.Metadata = map[string]string{"want": denied.Want, "have": denied.Have}
	}
	if r.stale != nil { // as a guard reports it
		told.Metadata = map[string]string{"scope": r.stale.Scope, "fence": fmt.Sprint(r.stale.Fence), "required": fmt.Sprint(r.stale.Required)}
	}
	return told.Status().Err()
}

// hintedProblem also says where else to go.
type hintedProblem struct {
	wire.Problem
	Elsewhere map[string]string `json:"elsewhere,omitempty"`
	// The remaining fields describe a stale fencing token, as a guard reports it.
	Scope    string `json:"scope,omitempty"`
	Fence    uint64 `json:"fence,omitempty"`
	Required uint64 `json:"required,omitempty"`
}

// writeProblem answers with an RFC 9457 document.
func (s *Server) writeProblem(w *statusWriter, req *http.Request, rt route, err error) {
	if w.written {
		return // a stream that broke: there is nobody to tell
	}
	if ofContext(err) {
		err = core.Refuse(core.CodeUnavailable, "the request timed out; the outcome is unknown, so retry with the same requestId")
	}
	r, header := s.refusalOf(telemetry.APIHTTP, req.URL.Path, err), w.Header()
	problem := wire.ProblemOf(r.problem, req.URL.Path)
	problem.Status = cmp.Or(r.status, problem.Status)
	maps.Copy(header, r.header)
	switch {
	case r.after > 0:
		header.Set("Retry-After", strconv.Itoa(int(math.Ceil(r.after.Seconds())))) // who comes too early is refused again
	case r.problem.Code == core.CodeTooOld && req.Method == http.MethodGet:
		problem.Status = http.StatusGone // nothing was attempted: what was asked for is no more
	case r.problem.Code == wire.CodeUnauthenticated:
		header.Set("Www-Authenticate", `Bearer realm="leadership"`)
	}
	if rt.kubernetes && problem.Status == http.StatusServiceUnavailable && req.Context().Err() == nil {
		// client-go stays on a connection, and this node may be cut off. One that took a request back stays.
		header.Set("Connection", "close")
	}
	if req.ProtoMajor > 2 {
		header.Del("Connection") // it has no such thing
	}
	if rt.kubernetes {
		writeJSON(w, problem.Status, leaseapi.Failure(problem.Status, problem.Detail))
		return
	}
	header.Set("Content-Type", wire.ProblemContentType)
	document := hintedProblem{Problem: problem, Elsewhere: r.elsewhere}
	if r.stale != nil {
		document.Scope, document.Fence, document.Required = r.stale.Scope, r.stale.Fence, r.stale.Required
	}
	writeJSON(w, problem.Status, document)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/json")
	}
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // our own types always encode
	}
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n')) // the caller left: nobody to tell
}
