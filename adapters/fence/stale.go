package fence

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// maxProblem bounds how much of a response is read to find a problem document.
const maxProblem = 64 << 10

// StaleFrom reports whether err means that a resource refused a stale fencing token. It accepts a gRPC status or a
// *[core.StaleError]. A caller that gets this error is no longer the leader, even if its lease is still valid.
func StaleFrom(err error) (*core.StaleError, bool) {
	var stale *core.StaleError
	if errors.As(err, &stale) {
		return stale, true
	}
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.Domain == wire.ErrorDomain && info.Reason == string(reasonStale) {
			return staleOf(info.Metadata["scope"], info.Metadata["fence"], info.Metadata["required"])
		}
	}
	return nil, false
}

func staleOf(scope, fence, required string) (*core.StaleError, bool) {
	s := &core.StaleError{Scope: scope}
	s.Fence, _ = parseNumber("", fence) // 0 for what is none
	s.Required, _ = parseNumber("", required)
	return s, s.Fence != 0 && Check(scope, s.Required) == nil
}

// StaleResponse is [StaleFrom] for an HTTP response. It looks for status 409 with a problem document of the type
// urn:omnirelay:problem:stale-token. The whole body remains readable afterwards.
func StaleResponse(r *http.Response) (*core.StaleError, bool) {
	if r == nil || r.Body == nil || r.StatusCode != http.StatusConflict {
		return nil, false
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != wire.ProblemContentType {
		return nil, false
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, maxProblem))
	var rest io.Reader = r.Body
	if err != nil {
		rest = failedReader{err} // a body need not repeat its error
	}
	r.Body = &reread{Reader: io.MultiReader(bytes.NewReader(data), rest), Closer: r.Body}
	var p Problem
	_ = json.Unmarshal(data, &p) // what is no problem document says nothing
	if p.Code != string(reasonStale) {
		return nil, false
	}
	return staleOf(p.Scope, decimal(p.Fence), decimal(p.Required))
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

// reread is a body of which a part was read already.
type reread struct {
	io.Reader
	io.Closer
}
