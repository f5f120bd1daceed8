package service

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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

// detailsOf reads the details of scopes whose vacancies are explained.
func detailsOf(g *registry.Registry, scopes []registry.ScopeStatus, byNodes *nodeLed) []scopeDetails {
	all, now := make([]scopeDetails, len(scopes)), time.Now().UnixNano()
	for i, scope := range scopes {
		d := &all[i]
		d.cordon, d.held = scopeCordonOf(g, scope.Spec.Id), g.Held(scope.Spec.Id, now)
		d.formerOwner = g.FormerOwner(scope.Spec.Id)
		if o, failing := g.Failing(scope.Spec.Id, now); failing {
			d.failing = o
		}
		if scope.Assigned != nil {
			d.assignment, _ = g.Assignment(scope.Spec.Id, now)
			d.assignment.Led = scope.Led // not a leader whose expiry is queued
		}
		if scope.Led {
			successor, _ := g.Session(scope.Successor)
			d.ledByNode, d.successor = byNodes.of(scope), successor.Process
		} else {
			d.blocked, d.lastHolder = campaigner(g, scope.Vacancy.MemberID, scope.Spec), lastHolder(g.Lease(scope.Spec.Id))
		}
	}
	return all
}

// campaigner returns the name of a member's first process that campaigns for a scope.
func campaigner(g *registry.Registry, member string, spec *logpb.ScopeSpec) string {
	for _, id := range g.SessionsOf(member) {
		session, _ := g.Session(id)
		if slices.ContainsFunc(session.Stands, func(s *logpb.Stand) bool { return selects(s.GetSelector(), spec) }) {
			return session.Process
		}
	}
	return ""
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
