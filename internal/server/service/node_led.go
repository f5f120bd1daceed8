package service

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// nodeSessions returns the sessions of the nodes' own members. A program that embeds a node may have the same member id, but its
// process has another name.
func (s *Server) nodeSessions(g *registry.Registry) map[core.SessionID]bool {
	names, own := slices.Clone(s.o.Reserved), map[core.SessionID]bool{}
	for _, node := range g.NodeTable() {
		names = append(names, node.Name)
	}
	for _, name := range names {
		for _, id := range g.SessionsOf(name) {
			if session, _ := g.Session(id); session.Process == name || session.Process == core.ProcessName("", id) {
				own[id] = true
			}
		}
	}
	return own
}

// ledByNode returns nil unless one of the nodes' sessions leads a scope while an application campaigns for it.
func ledByNode(g *registry.Registry, scope registry.ScopeStatus, nodes map[core.SessionID]bool) *controlpb.NodeLeadership {
	if !nodes[scope.Leader.Session] {
		return nil
	}
	waiter, waits := g.FirstCandidate(scope.Spec.Id, nodes)
	if !waits {
		return nil
	}
	return &controlpb.NodeLeadership{Scope: scope.Spec.Id, Node: scope.Leader.LeaderID, WaitingMember: waiter.MemberID, WaitingProcess: waiter.Process}
}

// addLedByNodes adds those of the scopes to a status that a node leads while an application campaigns for them.
func (s *Server) addLedByNodes(scopes []string, answer *controlpb.ReadStatusResponse) {
	slices.Sort(scopes)
	eachInSlices(s, scopes, func(g *registry.Registry) func(string) int {
		nodes := s.nodeSessions(g)
		return func(id string) int {
			scope, _ := g.Scope(id)
			if l := ledByNode(g, scope, nodes); l != nil {
				if answer.LedByNodeCount++; len(answer.LedByNode) < maxAiling {
					answer.LedByNode = append(answer.LedByNode, l)
				}
			}
			return 0
		}
	})
}
