package explain

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/member/obstacle"
	"github.com/omnirelay/leadership/internal/server/jobs"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Wait says what keeps the session self from leading the scope id. It must only look up single scopes and sessions.
func Wait(g *registry.Registry, id string, self core.SessionID) *controlpb.ExplainWaitResponse {
	answer := &controlpb.ExplainWaitResponse{}
	answer.Obstacle, answer.Cordon = cordonAgainst(g, id, self)
	scope, declared := g.Scope(id)
	if t := scope.Leader; scope.Led && t.Session != self {
		session, _ := g.Session(t.Session)
		answer.Leader = &controlpb.OtherLeader{LeaderId: t.LeaderID, Process: session.Process, FenceToken: t.Fence,
			IssuedAt: timestamppb.New(time.Unix(0, t.IssuedAtWall)), Host: session.Labels["host"], Pid: session.Labels["pid"]}
	}
	switch {
	case !declared:
		answer.Obstacle = obstacle.Undeclared
	case scope.Retiring:
		answer.Obstacle = obstacle.Retiring
	case answer.Obstacle == obstacle.ScopeCordoned:
	case answer.Leader != nil:
		answer.Obstacle = obstacle.Led
	case scope.Led:
		answer.Obstacle = obstacle.Elected
	case answer.Obstacle == "":
		answer.Obstacle = obstacle.Vacant
	}
	if own, _ := g.Session(self); !scope.Led || answer.Leader != nil {
		o := runqueue.ObstacleTo(g, id, registry.Prospect{CordonedBy: own.CordonedBy, ScopeCordoned: g.ScopeCordon(id) != nil, Selected: true})
		answer.Reason, answer.Stop = jobs.ObstacleProto(o), o != nil && o.EndsTry
	}
	return answer
}

// cordonAgainst returns the cordon that keeps a session from being elected for a scope, if any.
func cordonAgainst(g *registry.Registry, scope string, self core.SessionID) (kind, text string) {
	session, _ := g.Session(self)
	switch {
	case g.ScopeCordon(scope) != nil:
		return obstacle.ScopeCordoned, fmt.Sprintf("the scope %s is cordoned", scope)
	case !session.Cordoned:
		return "", ""
	case Ineligible(session) == obstacle.ZoneDrained:
		return obstacle.ZoneDrained, fmt.Sprintf("the zone of the process %s is cordoned or drained", session.Process)
	case session.CordonedBy == session.MemberID:
		kind = obstacle.MemberCordoned
	default:
		kind = obstacle.ProcessCordoned
	}
	return kind, fmt.Sprintf("the process %s or its member %s is cordoned", session.Process, session.MemberID)
}

// Ineligible returns why a session cannot be elected for any scope, or an empty string.
func Ineligible(session registry.SessionStatus) string {
	switch {
	case strings.Contains(session.CordonedBy, "="):
		return "zone-drained"
	case session.Cordoned:
		return "cordoned"
	}
	return session.Ineligible
}
