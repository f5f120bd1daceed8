package service

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// roll is a copy of the sessions and scopes of one revision, from which members and processes are described.
type roll struct {
	revision uint64
	census   *registry.Census
	sessions []registry.SessionStatus // sorted by id
	nodes    map[core.SessionID]bool  // see nodeSessions
}

func (s *Server) rollOf(g *registry.Registry) *roll {
	return &roll{revision: g.Revision(), census: g.Census(time.Now().UnixNano()), sessions: g.Sessions(), nodes: s.nodeSessions(g)}
}

func (s *Server) readRoll() (r *roll, err error) {
	err = s.Read(func(g *registry.Registry, _ replica.Status) { r = s.rollOf(g) })
	return r, err
}

// byMember groups the sessions, oldest first.
func (r *roll) byMember() map[string][]*registry.SessionStatus {
	all := map[string][]*registry.SessionStatus{}
	for i := range r.sessions {
		session := &r.sessions[i]
		all[session.MemberID] = append(all[session.MemberID], session)
	}
	return all
}
