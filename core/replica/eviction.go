package replica

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// evictions lists, for each session, the leaderships that it must release at once, oldest first. The
// registrar keeps them so that each eviction has a deadline of its own: a member that answers each of
// many overlapping evictions in time keeps its session.
type evictions map[core.SessionID][]eviction

type eviction struct {
	core.Claim
	since core.Time
}

// begin starts a term with the evictions that are pending.
func (e evictions) begin(now core.Time, g *registry.Registry) {
	clear(e)
	for _, id := range g.SessionsAfter(0, core.MaxSessions) {
		for _, c := range g.Insisted(id) {
			e[id] = append(e[id], eviction{c, now})
		}
	}
}

// add adds the evictions among the records of an entry.
func (e evictions) add(now core.Time, records []*core.Record) {
	for _, r := range records {
		if core.EventKind(r.Kind) == core.EventDrainRequested && r.Subject == core.AtOnce {
			id := core.SessionID(r.Session)
			e[id] = append(e[id], eviction{core.Claim{Scope: r.Scope, Fence: r.Fence}, now})
		}
	}
}

// oldest drops the evictions of a session that are over, and returns when the oldest remaining one began.
func (e evictions) oldest(id core.SessionID, g *registry.Registry) (since core.Time, pending bool) {
	for i, x := range e[id] {
		if t, led := g.Token(x.Scope); led && t.Fence == x.Fence {
			e[id] = e[id][i:]
			return x.since, true
		}
	}
	delete(e, id)
	return 0, false
}
