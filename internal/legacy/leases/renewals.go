package leases

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// keptRenewals is how many renewals of ended sessions are remembered at least.
const keptRenewals = 1024

// renewals remembers the latest renewal of each session that came through this node. Processes often share a
// credential, so this is how a write that names no holder is attributed.
type renewals struct {
	source Source

	mu     sync.Mutex
	latest map[core.SessionID]renewal
}

type renewal struct {
	number        uint64
	scope, holder string
	from          string // the remote address of the connection
	shared        bool   // another holder of this Lease has used the same connection
}

// count records a renewal and numbers it above all earlier ones of its session. Renewals that came through other
// nodes are ordered by the holder's clock.
func (s *renewals) count(now *lease, from string, renewed time.Time) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := now.scope.Leader.Session
	next := s.latest[session]
	if next.from != from {
		next.scope, next.holder, next.from = now.id(), now.holder(), from
		next.shared = s.usedByAnother(next)
		s.prune()
	}
	next.number = max(next.number+1, uint64(max(0, renewed.UnixMicro())))
	s.latest[session] = next
	return next.number
}

func (s *renewals) usedByAnother(r renewal) bool {
	for _, other := range s.latest {
		if other.from == r.from && other.scope == r.scope && other.holder != r.holder {
			return true
		}
	}
	return false
}

// prune forgets the ended sessions once they are the majority.
func (s *renewals) prune() {
	s.source.View(func(g *registry.Registry, _ replica.Status) {
		if live, _, _ := g.Count(); len(s.latest) > 2*live+keptRenewals {
			maps.DeleteFunc(s.latest, func(id core.SessionID, _ renewal) bool { _, live := g.Session(id); return !live })
		}
	})
}

// fromHolder reports whether a write that names no holder comes from the holder of the Lease. Either its fieldManager
// parameter is the holder's identity, as kube-leader-election sends it, or it uses the connection of the latest
// renewal. With strict set, a connection that another holder has used does not count.
func (s *renewals) fromHolder(r *http.Request, now *lease, strict bool) bool {
	if holder := now.session.Labels[holderLabel]; holder != "" && holder == r.URL.Query().Get("fieldManager") {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	latest, known := s.latest[now.scope.Leader.Session]
	return known && latest.from == r.RemoteAddr && (!strict || !latest.shared)
}
