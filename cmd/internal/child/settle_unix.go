//go:build unix

package child

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/omnirelay/leadership/adapters/direct"
)

// afterOldLeases holds back the requests that could take a dead leader for a live one. Each waits only for its own scope.
func (c *servedCopy) afterOldLeases(s *direct.Settlement, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if scope, asks := asksForLeader(r); asks {
			if strings.Contains(scope, "*") {
				scope = ""
			}
			if s.Pending(scope) {
				c.heldBack.Store(new(func() bool { return s.Pending(scope) }))
			}
			ctx, cancel := context.WithTimeout(r.Context(), holdFor)
			defer cancel()
			if !s.Await(ctx, scope) {
				refuse(w, r, unavailable("waiting for old leases to end, because a copy was killed or the store restarted"))
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// asksForLeader reports whether the caller may act on who leads a scope. An empty scope stands for all.
func asksForLeader(r *http.Request) (scope string, asks bool) {
	switch {
	case r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/control/sessions"), strings.HasPrefix(r.URL.Path, "/control/sessions/"):
		return "", false
	case r.Method != http.MethodPost || !strings.HasPrefix(r.URL.Path, "/control/jobs/"):
		return r.URL.Query().Get("scope"), true
	}
	var job struct {
		Scope  string `json:"scope"`
		NoWait bool   `json:"noWait"`
	}
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxTake))
	r.Body = io.NopCloser(bytes.NewReader(body))
	_ = json.Unmarshal(body, &job) // the API refuses a body that is invalid or cut short
	return job.Scope, job.NoWait || r.URL.Path != "/control/jobs/take"
}
