package service

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// A session is renewed only while the caller's grants cover everything that it campaigns for and leads.
// The node does not close a session that fails this check, because its member may still hold a lease.

// recheckAfter is how long a stream trusts a passed check if there is no reload. The session may
// meanwhile gain a candidacy through a node that has not reloaded yet.
const recheckAfter = 10 * time.Second

// mayRenew returns nil if the caller's grants cover the session.
func (s *Server) mayRenew(caller access.Caller, id core.SessionID) (err error) {
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { err = caller.MayRenew(g, id) })
	return err
}

// renewals remembers which sessions of a stream may be renewed, because the check takes long for a
// session that leads many scopes.
type renewals struct {
	reloads atomic.Uint64
	checks  map[core.SessionID]renewalCheck // used only by the goroutine that receives
}

// renewalCheck is the latest check of one session.
type renewalCheck struct {
	passed  bool
	reloads uint64 // the number of reloads before the check
	at      time.Time
}

func (r *renewals) reloaded() { r.reloads.Add(1) }

// mayRenew reports whether a keepalive of the session may be passed on.
//
// If a session passed on this stream before, the error ends the stream, which tells the member about the
// lost grant. On its next stream, keepalives are dropped but requests are served. The member can then
// withdraw and resign in time to keep its other scopes.
func (a *attached) mayRenew(id core.SessionID) (allowed bool, err error) {
	r := &a.renewals
	last, checked := r.checks[id]
	reloads := r.reloads.Load() // before the caller is read, so that no reload is missed
	if last.passed && last.reloads == reloads && time.Since(last.at) < recheckAfter {
		return true, nil
	}
	if r.checks == nil {
		r.checks = map[core.SessionID]renewalCheck{}
	}
	maps.DeleteFunc(r.checks, func(id core.SessionID, _ renewalCheck) bool { return !a.has(id) })
	err = a.service.mayRenew(a.caller(), id)
	r.checks[id] = renewalCheck{passed: err == nil, reloads: reloads, at: time.Now()}
	if err == nil || last.passed {
		return err == nil, err
	}
	if !checked {
		a.logger.Warn("session is not renewed because its member lacks a grant", "session", id, "error", err)
	}
	return false, nil
}
