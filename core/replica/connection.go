package replica

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
)

// suspectSession has a session noted as silent, unless it is heard within the grace after a
// broken connection.
func (r *Replica) suspectSession(id core.SessionID) {
	if s, live := r.env.Registry.Session(id); live && r.env.TermOpen {
		r.keeper.Suspect(r.env.Now, id, core.SuspicionGrace(s.TTL))
	}
}

// connectionBroke tells the registrar that a member's connection broke.
func (r *Replica) connectionBroke(conn core.ConnID) {
	for _, id := range r.attached.detach(conn) {
		_, live := r.env.Registry.Session(id)
		switch {
		case !live, r.direct != nil:
		case r.env.Leading:
			r.suspectSession(id)
		case r.env.Lead != 0:
			r.out.Messages = append(r.out.Messages, log.Message{From: r.env.Config.ID, To: r.env.Lead, Suspicion: id})
		}
	}
}

// nodeUnreachable suspects the member of a node that cannot be reached.
func (r *Replica) nodeUnreachable(n core.NodeID) {
	// Unlike a member whose connection broke, it does not send anything at once: wait for its next keepalive.
	member := r.env.NodeName(n)
	r.suspectMember(member, nextKeepalive(r.env.Registry, member))
}

// nextKeepalive is how long a member that can be reached takes at most to send its next keepalive.
func nextKeepalive(g *registry.Registry, member string) (wait time.Duration) {
	for _, id := range g.SessionsOf(member) {
		s, _ := g.Session(id)
		wait = max(wait, core.KeepaliveInterval(s.TTL)+core.SuspicionGrace(s.TTL))
	}
	return wait
}
