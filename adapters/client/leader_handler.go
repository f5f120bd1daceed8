package client

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// LeaderHandler returns a health check with which a load balancer finds the leader of a scope. It answers 200 while this
// process leads the scope, and otherwise 503. That includes the time after the context of [Client.Run] has ended, as in a
// handover. If scope is not a valid id, it answers 500. It makes no call, and does not authenticate its callers.
//
// Do not use it as a Kubernetes readiness probe. Only one pod would ever be ready, so rolling updates would stall.
func (c *Client) LeaderHandler(scope string) http.Handler {
	invalid := core.ParseScopeID(scope)
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case invalid != nil:
			http.Error(w, invalid.Error(), http.StatusInternalServerError)
		case !c.runner.serves(scope):
			http.Error(w, "not leading", http.StatusServiceUnavailable)
		default:
			fmt.Fprintln(w, "leading")
		}
	})
}

// serves reports whether this process leads a scope and has not been told to stop.
func (rn *runner) serves(scope string) bool {
	_, holds := rn.holds(scope)
	rn.mu.Lock()
	defer rn.mu.Unlock()
	if _, own := rn.own.member.Holds(scope, rn.clock.Now()); own && rn.own.lapsed() {
		return false
	}
	return holds && !slices.ContainsFunc(rn.runs, func(r *run) bool { return r.calls[scope] != nil && r.calls[scope].Context.Err() != nil })
}
