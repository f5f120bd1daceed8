package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// checkRequestKept checks that a request to a leader is made, made final or withdrawn only by a command that may
// do that. commands are those of the one entry that led from the reference to s, and wall is its time.
func (w *World) checkRequestKept(s *registry.ScopeStatus, commands []*logpb.Command, wall int64) {
	t := s.Leader
	had, wasAsked := w.checks.reference.asked[t.Scope]
	wasAsked = wasAsked && had.fence == t.Fence
	some := func(such func(*logpb.Command) bool) bool { return slices.ContainsFunc(commands, such) }
	requests := func(c *logpb.Command) bool {
		return c.GetTransfer().GetScope() == t.Scope || slices.Contains(c.GetRetireScopes().GetScopes(), t.Scope) ||
			w.checks.reference.addresses(c.GetCordon(), t) || assigns(c, t.Scope)
	}
	switch {
	case !wasAsked && s.Ask != nil && s.Ask.Reason != core.AskDrain && !some(requests):
		w.checks.failf(check.KeptRequestProperty, t.Scope, "%s is asked for %s (%s), and nobody requested that", t.LeaderID, t.Scope, s.Ask.Reason)
	case !wasAsked || had.Preparing: // a successor that fails to prepare may end the request
	case had.Final && (s.Ask == nil || !s.Ask.Final):
		w.checks.failf(check.KeptRequestProperty, t.Scope, "%s was told to release %s at once, and that was taken back", t.LeaderID, t.Scope)
	case s.Ask == nil && !some(func(c *logpb.Command) bool { return w.checks.reference.mayCancel(c, t) }):
		w.checks.failf(check.KeptRequestProperty, t.Scope, "the request to %s for %s is gone, and nobody cancelled it", t.LeaderID, t.Scope)
	case s.Ask != nil && s.Ask.Final && !had.Final && !some(requests) && (had.dueWall == 0 || wall < had.dueWall):
		w.checks.failf(check.KeptRequestProperty, t.Scope, "%s is told to release %s at once at wall time %d, and its deadline is %d (0: none)",
			t.LeaderID, t.Scope, wall, had.dueWall)
	}
}

// deadline identifies the time limit of one request to a leader, or to a successor that prepares.
type deadline struct {
	fence uint64
	wall  int64
}

// checkDeadlines checks that a healthy registrar acts on the deadlines that have passed by its wall clock, whichever
// registrar set them and whether it learned of them from the log or from a snapshot.
func (w *World) checkDeadlines() {
	c, h := w.checks, &w.health
	if w.Now%int64(4*sampleEvery) != 0 {
		return
	}
	before := c.overdue
	c.overdue = nil
	for _, scope := range slices.Sorted(maps.Keys(c.reference.asked)) {
		if a := c.reference.asked[scope]; !a.Preparing {
			w.checkAnswered(c.reference.leaders[scope], a)
		}
	}
	if h.term.replica == 0 || len(c.reference.asked) == 0 || !w.reliable() {
		return
	}
	r := w.replicas[h.term.replica-1]
	c.overdue = map[deadline]int64{}
	for _, sc := range r.core.Registry().State().Scopes {
		d := deadline{sc.Fence, sc.Ask.GetUntilNs()}
		if d.wall == 0 || sc.Ask.Final || d.wall > r.Wall() {
			continue
		}
		since, known := before[d]
		if !known {
			since = w.Now
		}
		c.overdue[d] = since
		if late := time.Duration(w.Now - max(since, h.registrarSince)); late > w.answerWithin() {
			c.failf(check.TimelyRequestProperty, sc.Spec.Id, "the deadline for handing %s over passed more than %v ago, and %s has not acted on it", sc.Spec.Id, late, r.Name)
		}
	}
}

// checkUnavailable checks that a replica which gives up on a caller had no healthy registrar for long enough. A request
// that is pending while the registrar changes must reach the new one.
func (w *World) checkUnavailable(r *replica, what string) {
	h, within := &w.health, w.answerWithin()
	if w.checks.sla == nil || !w.reliable() || within > w.scenario.electionWindow()*9/10 {
		return
	}
	from := w.Now - int64(within)
	if w.registrarSince() > from {
		return
	}
	both := setOf([]core.NodeID{r.id, h.term.replica})
	if slices.ContainsFunc(h.majorities, func(m majority) bool { return m.set&both == both && m.since <= from }) {
		w.checks.failf(check.TimelyRequestProperty, "", "%s gave up on %s although it has reached a healthy registrar for %v", r.Name, what, within)
	}
}

// answerWithin bounds how long a command takes in a healthy term: a retry, a snapshot that is sent again, a call on
// the store that was lost before, and the way through the log.
func (w *World) answerWithin() time.Duration {
	return 4*w.scenario.electionTimeout() + 2*w.scenario.roundTrip()
}

// reliable reports whether only faults delay a command: no message is lost by chance, and no change of nodes holds
// it back.
func (w *World) reliable() bool {
	return w.scenario.Network.Loss+w.scenario.Network.Late == 0 && w.scenario.Spares == 0
}
