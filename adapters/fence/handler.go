package fence

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// cutGrace is how long a response that is being written may take to end after its
// leader was overtaken.
const cutGrace = time.Second

// Handler returns a handler that runs each request to next as one action, as [Guard.Do] does. Inside next, [From]
// returns the admitted authority.
//
// The scope function returns the scope that a request acts on, and only that scope's leader is admitted. An error from
// it results in status 400. If scope is nil, the leader of any scope is admitted.
//
// A refusal is sent as a [Problem]. When a higher fencing token arrives, the request's context is cancelled and further
// writes fail. If the connection supports deadlines, blocked reads and writes fail too. The client receives what next
// wrote before that, or the refusal if next wrote nothing.
func (g *Guard) Handler(next http.Handler, scope func(r *http.Request) (string, error)) http.Handler {
	var rule Rule
	if scope != nil {
		rule.Scope = func(_ context.Context, r any) (string, error) {
			want, err := scope(r.(*http.Request))
			if err != nil {
				return "", core.Invalid("scope", "%v", err)
			}
			return want, nil
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, authority, err := g.enter(r.Context(), r.Header.Values, rule, r)
		if err != nil {
			writeProblem(w, r, err)
			return
		}
		defer a.end()
		a.serve(w, r.WithContext(With(a.ctx, authority)), next)
	})
}

// serve runs next, and cuts what the client lets it wait for once it is overtaken.
func (a *action) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	guarded, ended := &guardedWriter{ResponseWriter: w, action: a}, make(chan struct{})
	stop := context.AfterFunc(a.ctx, func() {
		defer close(ended)
		if a.overtaken() != nil { // where a writer has no deadlines only the context ends
			c := http.NewResponseController(w)
			_ = c.SetReadDeadline(time.Now())
			_ = c.SetWriteDeadline(time.Now().Add(cutGrace))
		}
	})
	next.ServeHTTP(guarded, r)
	if !stop() {
		<-ended // w is not to be touched after we return
	}
	if stale := a.overtaken(); stale != nil && !guarded.wrote {
		if r.ProtoMajor == 1 { // later versions know no such header
			w.Header().Set("Connection", "close") // deadlines of the connection have passed
		}
		writeProblem(w, r, a.guard.counters.refusal(stale))
	}
}

// guardedWriter refuses to write once the leader was overtaken.
type guardedWriter struct {
	http.ResponseWriter
	action *action
	wrote  bool
}

// Unwrap is for http.ResponseController.
func (w *guardedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *guardedWriter) WriteHeader(status int) {
	if w.action.overtaken() == nil {
		w.wrote = w.wrote || status >= http.StatusOK
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *guardedWriter) Write(p []byte) (int, error) {
	if stale := w.action.overtaken(); stale != nil {
		return 0, stale
	}
	w.wrote = true
	return w.ResponseWriter.Write(p)
}

// Flush is for who asks for a Flusher.
func (w *guardedWriter) Flush() {
	if w.action.overtaken() == nil {
		w.wrote = true
		_ = http.NewResponseController(w.ResponseWriter).Flush() // there is nobody to tell
	}
}

func writeProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := problemOf(err, r.URL.Path)
	h := w.Header()
	h.Del("Content-Length") // of the answer that this one replaces
	h.Set("Content-Type", wire.ProblemContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if after := retryAfter(err); after > 0 {
		h.Set("Retry-After", strconv.Itoa(max(1, int(after/time.Second))))
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", "Leadership") // a 401 must name a scheme (RFC 9110)
	}
	w.WriteHeader(p.Status)
	// Who does not read the answer is not there to be told.
	_ = json.NewEncoder(w).Encode(p)
}
