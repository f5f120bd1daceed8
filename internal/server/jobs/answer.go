package jobs

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (t *take) answer(g *registry.Registry, o runqueue.Outlook) *controlpb.TakeRunResponse {
	return &controlpb.TakeRunResponse{
		Revision: g.Revision(), Next: string(o.Next), Verdict: o.Verdict, Obstacle: ObstacleProto(o.Obstacle),
		Traced: true, ForgottenKeys: g.JobHistory(t.Scope()).Forgotten(),
	}
}

// runAnswer gives the caller the current leadership of its scope.
func (s *Server) runAnswer(g *registry.Registry, t *take, attempts uint32) *controlpb.TakeRunResponse {
	answer, grant := t.answer(g, runqueue.Outlook{Next: runqueue.Run, Verdict: core.KeyDue}), g.Grant(t.Scope())
	session, _ := g.Session(grant.Session)
	answer.FenceToken, answer.Attempts = grant.Fence, attempts
	answer.Session = &controlpb.OpenSessionResponse{
		Session: uint64(session.ID), MemberId: session.MemberID, Revision: answer.Revision, Ttl: durationpb.New(session.TTL),
		Lease: durationpb.New(s.o.Epsilon.Shrink(session.TTL)), KeepaliveInterval: durationpb.New(core.KeepaliveInterval(session.TTL)),
	}
	if t.asked.GetShareSession() {
		answer.Grant = wire.SessionViewProto(&core.View{Grants: []core.Grant{grant}}).Grants[0]
	}
	return answer
}

// strandedAnswer tells the caller to give back a run that it cannot start. Only the caller knows that it has not.
func (t *take) strandedAnswer(g *registry.Registry, fence uint64) *controlpb.TakeRunResponse {
	answer := t.answer(g, runqueue.Outlook{Next: runqueue.Take, Verdict: core.KeyDue})
	answer.FenceToken = fence
	return answer
}

// ObstacleProto converts an obstacle, and describes it for people. It returns nil if o is nil.
func ObstacleProto(o *runqueue.Obstacle) *controlpb.RunObstacle {
	if o == nil {
		return nil
	}
	p := &controlpb.RunObstacle{Kind: o.Kind, Detail: o.Detail, MemberId: o.Member}
	if o.Kind == runqueue.Led {
		p.Since = timestamppb.New(time.Unix(0, o.SinceNs))
	}
	if p.Detail == "" {
		p.Detail = fmt.Sprintf("%s, as process %s, has led it since %s", o.Member, o.Process, time.Unix(0, o.SinceNs).Format(time.DateTime+" MST"))
	}
	if o.Key != "" {
		p.Detail += ", to run " + o.Key
	}
	if o.LongLease != 0 {
		p.Detail += fmt.Sprintf("; if its host dies, the run ends %v later, or with `omnirelay jobs end`", o.LongLease)
	}
	return p
}
