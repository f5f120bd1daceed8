package service

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// The registrar reports a rollback when a live session names a fencing token that the log never issued. That leaves out a member
// that exits with its lease, as omnirelay run does, a standby, and a client that names no tokens. This file reports those from
// the node that they ask. It also reports a member that has outlived the loss of all data, which the log cannot record: a new
// cluster starts above the member's numbers. Like the registrar's report, that stops nothing, because the member may be wrong.

// maxRollbackReports bounds the members that a node reports in its lifetime.
const maxRollbackReports = 256

// memory is what a member has learned from the registry.
type memory struct {
	revision uint64       // the highest that it has seen
	led      []core.Claim // the highest fencing token that it has led under, if any
}

// rollbacks allows one check at a time, and one report for each member.
type rollbacks struct {
	checking sync.Mutex
	reported map[string]bool // guarded by checking
}

// lacks says what a member remembers and this copy does not have. what is empty if there is nothing.
func (s *Server) lacks(m memory) (claim core.Claim, what string) {
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		origin, _ := g.Origin()
		unissued := func(c core.Claim) bool {
			return c.Fence != 0 && (c.Fence < origin.First || !g.Gave(c)) && core.ParseScopeID(c.Scope) == nil
		}
		if i := slices.IndexFunc(m.led, unissued); i >= 0 {
			claim, what = m.led[i], "the member has led under a fencing token that the registry has not issued"
		} else if m.revision > g.Revision() {
			what = fmt.Sprintf("the member has seen revision %d, but the registry is at revision %d", m.revision, g.Revision())
		} else if origin.Index < m.revision && m.revision < origin.First {
			what = fmt.Sprintf("the member has seen revision %d, but this cluster was created later, at revision %d", m.revision, origin.First)
		}
	})
	return claim, what
}

// checkRollback reports a member that remembers more than the registry. It does not wait, and does nothing while another check
// is under way: members repeat themselves, and one report raises the alert.
func (s *Server) checkRollback(caller access.Caller, m memory) {
	if s.o.Cluster == core.DirectCluster { // a copy detects lost writes by itself, and advances the fencing counter
		return
	}
	r, name := &s.rollbacks, cmp.Or(caller.Member, caller.Name)
	if _, what := s.lacks(m); what == "" || !r.checking.TryLock() {
		return
	}
	if r.reported[name] || len(r.reported) >= maxRollbackReports {
		r.checking.Unlock()
		return
	}
	go func() {
		defer r.checking.Unlock()
		if !s.catchesUp() { // usually this copy is only behind
			return
		}
		if claim, what := s.lacks(m); what != "" && s.outlastsJump(max(m.revision, claim.Fence)) {
			r.reported[name] = true
			s.o.Metrics.RollbackSeen(name, claim, what)
		}
	}()
}

func (s *Server) catchesUp() bool {
	ctx, cancel := s.Bounded(s.life)
	defer cancel()
	return s.Barrier(ctx) == nil
}

// outlastsJump waits for an operator's fence jump that may be under way, and reports whether none has passed a number. Nodes that start with
// a jump may answer a read just before they apply it.
func (s *Server) outlastsJump(number uint64) (outlasts bool) {
	if backoff.Sleep(s.life, s.o.Window/2) && s.catchesUp() {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) { outlasts = !g.Succeeds(number) })
	}
	return outlasts
}
