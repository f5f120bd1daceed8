package conform

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/member/obstacle"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ExplainWait describes the obstacle of a try-lock. Other scenarios have none.
func (n *node) ExplainWait(context.Context, *controlpb.ExplainWaitRequest) (answer *controlpb.ExplainWaitResponse, _ error) {
	n.cluster.read(func() { answer = n.cluster.explanation() })
	return answer, nil
}

// explanation needs the lock.
func (c *cluster) explanation() *controlpb.ExplainWaitResponse {
	reason := &controlpb.RunObstacle{Kind: runqueue.Cordoned, Detail: "the obstacle is " + c.obstacle}
	answer := &controlpb.ExplainWaitResponse{Obstacle: c.obstacle, Cordon: reason.Detail, Reason: reason, Stop: true}
	switch c.obstacle {
	case "":
		return &controlpb.ExplainWaitResponse{Obstacle: obstacle.Vacant}
	case obstacle.ScopeCordoned:
		reason.Kind = runqueue.ScopeCordoned
	case obstacle.Led:
		reason.Kind, reason.MemberId, reason.Since = runqueue.Led, "member-2", timestamppb.Now()
		answer.Cordon, answer.Leader = "", &controlpb.OtherLeader{LeaderId: reason.MemberId, IssuedAt: reason.Since, FenceToken: firstFence}
	}
	return answer
}
