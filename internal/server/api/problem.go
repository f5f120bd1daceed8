package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"strconv"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/server/leaseapi"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/wire"
)

func refuse(status int, code core.Code, field, format string, args ...any) *service.Refusal {
	return &service.Refusal{Problem: &core.Error{Code: code, Field: field, Message: fmt.Sprintf(format, args...)}, Status: status, Header: http.Header{}}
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
	if service.OfContext(err) {
		err = core.Refuse(core.CodeUnavailable, "the request timed out; the outcome is unknown, so retry with the same requestId")
	}
	r, header := s.RefusalOf(service.APIHTTP, req.URL.Path, err), w.Header()
	problem := wire.ProblemOf(r.Problem, req.URL.Path)
	problem.Status = cmp.Or(r.Status, problem.Status)
	maps.Copy(header, r.Header)
	switch {
	case r.After > 0:
		header.Set("Retry-After", strconv.Itoa(int(math.Ceil(r.After.Seconds())))) // who comes too early is refused again
	case r.Problem.Code == core.CodeTooOld && req.Method == http.MethodGet:
		problem.Status = http.StatusGone // nothing was attempted: what was asked for is no more
	case r.Problem.Code == wire.CodeUnauthenticated:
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
	document := hintedProblem{Problem: problem, Elsewhere: r.Elsewhere}
	if r.Stale != nil {
		document.Scope, document.Fence, document.Required = r.Stale.Scope, r.Stale.Fence, r.Stale.Required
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
