package page

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// The limits of a connection, which are those of a node.
const (
	readTimeout = 5 * time.Second
	idleTimeout = time.Minute
)

// newServer returns a server that waits for no request without a limit. ReadTimeout does not cut streams, because net/http
// lifts it at the end of the request's body.
func newServer(handler http.Handler) *http.Server {
	return &http.Server{Handler: handler, ReadTimeout: readTimeout, IdleTimeout: idleTimeout}
}

// bodyError is a failure to read the body of the caller's request.
type bodyError struct{ error }

// proxyFailed answers a request that no node has answered. It refuses a bad body as a node would.
func proxyFailed(w http.ResponseWriter, r *http.Request, err error) {
	body, is := errors.AsType[bodyError](err)
	if !is {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	status, refusal := http.StatusBadRequest, core.Invalid("body", "the connection ended before the body was complete")
	if errors.Is(body.error, os.ErrDeadlineExceeded) {
		status, refusal = http.StatusRequestTimeout, core.Invalid("body", "the body did not arrive within %v", readTimeout)
	} else if errors.As(body.error, new(*http.MaxBytesError)) {
		status, refusal = http.StatusRequestEntityTooLarge, core.Invalid("body", "the body has more than %d bytes; send less at once", maxBody)
	}
	problem := wire.ProblemOf(refusal, r.URL.Path)
	problem.Status = status
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(problem) // fails only if the caller has left
}
