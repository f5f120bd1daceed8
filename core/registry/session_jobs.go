package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// OnlyRunsJobs reports whether a session in direct mode serves jobs and nothing else: it has a longer lease than a service
// may have, or it has begun a run in each of the scopes that it leads, of which there is at least one.
func (g *Registry) OnlyRunsJobs(id core.SessionID) bool {
	s := g.sessions[id]
	if s == nil {
		return false
	}
	if core.IsJobLease(time.Duration(s.TtlNs)) {
		return true
	}
	service := func(sc *scope) bool { return !running(g.jobs.get(sc.Spec.Id)) }
	return len(s.leads) > 0 && len(s.leads) <= len(g.state.Jobs) && len(core.SortedKeysWhere(s.leads, service)) == 0
}

// DirectLimit returns the limit of direct mode that keeps a process from opening a session with a TTL, or nil.
func (g *Registry) DirectLimit(o *logpb.OpenSession, ttl time.Duration) *core.Error {
	const remedy = "use another schema or prefix, or move to a cluster of nodes"
	if len(g.sessions) < core.MaxDirectSessions {
		return nil
	}
	if len(g.sessions) >= core.MaxAllDirectSessions {
		return core.OverLimit("sessions", "%d sessions are open in this registry, which is the limit of direct mode; each call that "+
			"campaigns from Python or Node.js can have one, so make fewer at a time, "+remedy, len(g.sessions))
	}
	busy := map[[2]string]bool{}
	for _, stored := range g.state.Sessions {
		if s := g.sessions[core.SessionID(stored.Id)]; len(s.leads)+len(s.Stands) > 0 && core.IsJobLease(time.Duration(s.TtlNs)) == core.IsJobLease(ttl) {
			busy[[2]string{s.MemberId, s.name}] = true
		}
	}
	if len(busy) < core.MaxDirectSessions || busy[[2]string{o.MemberId, o.Process}] {
		return nil
	}
	return core.OverLimit("sessions", "%d copies use this registry, which is the limit of direct mode; stop one, "+remedy, len(busy))
}
