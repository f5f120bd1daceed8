package service

import (
	"fmt"
	"weak"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// nodeLed finds the scopes that a node's own member leads while an application campaigns for them.
type nodeLed struct {
	nodes   map[core.SessionID]int // the number of scopes that each of the nodes' own members leads, if any
	waiters func() *waiters        // reads all sessions, so it is called only for a scope that a node leads
}

// waiters indexes the candidacies of applications at one revision of a registry.
type waiters struct {
	registry weak.Pointer[registry.Registry]
	revision uint64
	byID     map[string]*waiter // the first candidacy for each single scope
	others   []*waiter          // the first candidacy with each other selector
}

// waiter is a candidacy of an application.
type waiter struct {
	selector        *logpb.Selector
	member, process string
}

func (s *Server) newNodeLed(g *registry.Registry) *nodeLed {
	n := &nodeLed{nodes: map[core.SessionID]int{}, waiters: func() *waiters { return s.waitersOf(g) }}
	names := append([]string(nil), s.o.Reserved...)
	for _, node := range g.Nodes() {
		names = append(names, node.Name)
	}
	for _, name := range names {
		for _, id := range g.SessionsOf(name) {
			if session, _ := g.Session(id); session.Led > 0 && s.isNodesOwn(g, session) {
				n.nodes[id] = session.Led
			}
		}
	}
	return n
}

// waitersOf returns the index, which all reads of one revision share.
func (s *Server) waitersOf(g *registry.Registry) *waiters {
	if last := s.waiters.Load(); last != nil && last.registry.Value() == g && last.revision == g.Revision() {
		return last
	}
	n := &waiters{registry: weak.Make(g), revision: g.Revision(), byID: map[string]*waiter{}}
	seen := map[string]bool{}
	for _, session := range g.Sessions() {
		if explain.Ineligible(session) == "" && !s.isNodesOwn(g, session) {
			n.addCandidacies(session, seen)
		}
	}
	s.waiters.Store(n)
	return n
}

func (n *waiters) addCandidacies(session registry.SessionStatus, seen map[string]bool) {
	for _, stand := range session.Stands {
		sel := stand.GetSelector()
		if id := sel.GetId(); id != "" {
			if n.byID[id] == nil {
				n.byID[id] = &waiter{sel, session.MemberID, session.Process}
			}
		} else if key := fmt.Sprintf("%s/%s/%q", sel.GetKind(), sel.GetNamespace(), sel.GetLabels()); !seen[key] {
			seen[key] = true
			n.others = append(n.others, &waiter{sel, session.MemberID, session.Process})
		}
	}
}

// of returns nil unless a node leads the scope while an application waits.
func (n *nodeLed) of(scope registry.ScopeStatus) *controlpb.NodeLeadership {
	if n.nodes[scope.Leader.Session] == 0 {
		return nil
	}
	index := n.waiters()
	for _, waiters := range [][]*waiter{{index.byID[scope.Spec.Id]}, index.others} {
		for _, w := range waiters {
			if w != nil && selects(w.selector, scope.Spec) {
				return &controlpb.NodeLeadership{Scope: scope.Spec.Id, Node: scope.Leader.LeaderID, WaitingMember: w.member, WaitingProcess: w.process}
			}
		}
	}
	return nil
}

// all returns every such scope, in no order.
func (n *nodeLed) all(g *registry.Registry) (found []*controlpb.NodeLeadership) {
	if len(n.nodes) == 0 {
		return nil
	}
	var ids []string
	if index := n.waiters(); len(index.others) == 0 { // then only the named scopes can have a waiter, however many the nodes lead
		ids = core.SortedKeys(index.byID)
	} else {
		for session, leads := range n.nodes {
			ids = append(ids, g.LedBy(session, leads)...)
		}
	}
	for _, id := range ids {
		scope, _ := g.Scope(id)
		if l := n.of(scope); l != nil {
			found = append(found, l)
		}
	}
	return found
}

// selects reports whether a selector matches a scope.
func selects(sel *logpb.Selector, spec *logpb.ScopeSpec) bool {
	for key, want := range sel.GetLabels() {
		if value, has := spec.Labels[key]; !has || value != want {
			return false
		}
	}
	return (sel.GetId() == "" || sel.GetId() == spec.Id) && (sel.GetKind() == "" || sel.GetKind() == spec.Kind) &&
		(sel.GetNamespace() == "" || sel.GetNamespace() == spec.Labels[core.LabelNamespace])
}
