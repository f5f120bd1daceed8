package service

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// scopeDetails are the facts about a scope that its status lacks. They are read while the registry is held, and
// converted later.
type scopeDetails struct {
	assignment  registry.AssignmentStatus
	ledByNode   *controlpb.NodeLeadership
	successor   string // the process that the pending handover is for
	blocked     string // the process that a vacancy's reason is about
	lastHolder  string
	cordon      *controlpb.ScopeCordon
	held        bool
	formerOwner string
	failing     registry.Outage // zero unless its leaders fail
}

// detailsOf reads the details of a scope whose vacancy is explained, at nowNs. nodes comes from nodeSessions.
func detailsOf(g *registry.Registry, scope registry.ScopeStatus, nodes map[core.SessionID]bool, nowNs int64) (d scopeDetails) {
	id := scope.Spec.Id
	d.cordon, d.held, d.formerOwner = scopeCordonOf(g, id), g.Held(id, nowNs), g.FormerOwner(id)
	if o, failing := g.Failing(id, nowNs); failing {
		d.failing = o
	}
	if scope.Assigned != nil {
		d.assignment, _ = g.Assignment(id, nowNs)
		d.assignment.Led = scope.Led // not a leader whose expiry is queued
	}
	if scope.Led {
		successor, _ := g.Session(scope.Successor)
		d.ledByNode, d.successor = ledByNode(g, scope, nodes), successor.Process
	} else {
		blocked, _ := g.Session(scope.Vacancy.Session)
		d.blocked, d.lastHolder = blocked.Process, lastHolder(g.Lease(id))
	}
	return d
}

// describeScopes adds the present details to a few scopes.
func (s *Server) describeScopes(scopes []registry.ScopeStatus) []*controlpb.Scope {
	var details []scopeDetails
	eachInSlices(s, scopes, func(g *registry.Registry) func(registry.ScopeStatus) int {
		nodes, now := s.nodeSessions(g), time.Now().UnixNano()
		return func(scope registry.ScopeStatus) int {
			details = append(details, detailsOf(g, scope, nodes, now))
			return details[len(details)-1].assignment.Assignees
		}
	})
	return scopeProtos(scopes, details)
}

// lastHolder names the elector that let a Kubernetes Lease expire.
func lastHolder(l *logpb.Lease) string {
	if !l.GetExpired() || l.GetFormerFence() == 0 || len(l.GetHolders()) == 0 {
		return ""
	}
	last := l.Holders[len(l.Holders)-1]
	return cmp.Or(last.GetIdentity(), last.GetMemberId())
}

func scopeProtos(scopes []registry.ScopeStatus, details []scopeDetails) (all []*controlpb.Scope) {
	for i, scope := range scopes {
		p, d := wire.ScopeProto(scope), details[i]
		p.LedByNode, p.Cordon, p.Held = d.ledByNode, d.cordon, d.held
		p.Opening, p.FormerOwner = scope.Opening, d.formerOwner
		if o := d.failing; o.Attempts > 0 {
			p.FailedAttempts, p.FailingSince = o.Attempts, timestamppb.New(time.Unix(0, o.SinceWall))
		}
		if d.assignment.Assigned != nil {
			p.Assignment = assignmentProto(d.assignment)
		}
		if p.HandOver != nil {
			p.HandOver.ToProcess = d.successor
		}
		if p.Vacancy != nil {
			p.Vacancy.Process, p.Vacancy.LastHolder, p.Vacancy.Queued = d.blocked, d.lastHolder, scope.Vacancy.Queued
		}
		all = append(all, p)
	}
	return all
}
