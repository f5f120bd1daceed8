package client

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/obstacle"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file has all that locks, jobs and waits need only for nodes before 0.7. It builds the answers of ExplainWait and TakeRun
// from what those nodes offer. They do not change, so neither should this file.

// oldNodesFor is how long a client uses the lists before it checks whether the nodes were upgraded.
const oldNodesFor = time.Minute

type explainer func(context.Context, grpc.ClientConnInterface, *controlpb.ExplainWaitRequest) (*controlpb.ExplainWaitResponse, error)

// explainWait calls ExplainWait, or fromLists if a node has recently lacked it.
func (c *Client) explainWait(ctx context.Context, conn grpc.ClientConnInterface, r *controlpb.ExplainWaitRequest, fromLists explainer) (*controlpb.ExplainWaitResponse, error) {
	if !c.metOldNodes() {
		answer, err := controlpb.NewLeadershipWaitServiceClient(conn).ExplainWait(ctx, r)
		if status.Code(err) != codes.Unimplemented {
			return answer, err
		}
		c.metOldNode.Store(new(time.Now()))
	}
	return fromLists(ctx, conn, r)
}

// waitFromLists finds the obstacle, and the leader if that is the obstacle.
func (c *Client) waitFromLists(ctx context.Context, conn grpc.ClientConnInterface, r *controlpb.ExplainWaitRequest) (*controlpb.ExplainWaitResponse, error) {
	registry := controlpb.NewLeadershipRegistryServiceClient(conn)
	list, err := registry.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: r.Scope, Linearizable: r.Linearizable})
	if err != nil && status.Code(err) != codes.NotFound {
		return nil, err
	}
	answer := &controlpb.ExplainWaitResponse{}
	switch scopes := list.GetScopes(); {
	case len(scopes) == 0:
		answer.Obstacle = obstacle.Undeclared
	case r.Session == 0: // the caller reports that instead
	case scopes[0].GetRetiring():
		answer.Obstacle = obstacle.Retiring
	case scopes[0].GetCordon() != nil:
		answer.Obstacle = obstacle.ScopeCordoned
	case scopes[0].GetLeader() == nil:
		answer.Obstacle = c.cordonFromLists(ctx, conn, r.Session)
	default:
		leader, session := c.leaderFromLists(ctx, conn, scopes[0].GetLeader(), false)
		if answer.Obstacle = obstacle.Elected; session != r.Session {
			answer.Obstacle, answer.Leader = obstacle.Led, leader
		}
	}
	return answer, nil
}

// busyFromLists finds only what ends a try: a leader that is proven to be another session, or a cordon.
func (c *Client) busyFromLists(ctx context.Context, conn grpc.ClientConnInterface, r *controlpb.ExplainWaitRequest) (*controlpb.ExplainWaitResponse, error) {
	list, err := controlpb.NewLeadershipRegistryServiceClient(conn).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: r.Scope, Linearizable: true})
	for _, token := range list.GetTokens() {
		if leader, session := c.leaderFromLists(ctx, conn, token, true); leader.LeaderId != c.MemberID() || session != 0 && session != r.Session {
			return &controlpb.ExplainWaitResponse{Obstacle: obstacle.Led, Leader: leader, Stop: true}, nil
		}
	}
	if c.isCordoned(ctx, r.Scope, true) {
		return &controlpb.ExplainWaitResponse{Obstacle: obstacle.ScopeCordoned, Stop: true}, nil
	}
	answer := &controlpb.ExplainWaitResponse{Obstacle: obstacle.Vacant}
	if err == nil && len(list.GetTokens()) == 0 {
		answer.Obstacle = c.cordonFromLists(ctx, conn, r.Session)
		answer.Stop = answer.Obstacle != obstacle.Vacant
	}
	return answer, err
}

// leaderFromLists describes a leader. session is 0 unless the leader was found among this member's sessions.
func (c *Client) leaderFromLists(ctx context.Context, conn grpc.ClientConnInterface, t *controlpb.LeadershipToken, linearizable bool) (leader *controlpb.OtherLeader, session uint64) {
	leader = &controlpb.OtherLeader{LeaderId: t.GetLeaderId(), Process: t.GetProcess(), IssuedAt: t.GetIssuedAt()}
	if leader.LeaderId != c.MemberID() {
		return leader, 0
	}
	own, _ := controlpb.NewLeadershipRegistryServiceClient(conn).ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: c.MemberID(), Linearizable: linearizable})
	for _, s := range own.GetSessions() {
		if slices.Contains(s.GetLeads(), t.GetScope()) {
			leader.Host, leader.Pid, session = s.GetLabels()[labelHost], s.GetLabels()[labelPID], s.GetId()
		}
	}
	return leader, session
}

// cordonFromLists returns the cordon of this member, its zone or this process. Without one, or if the node does not say,
// the scope is just vacant.
func (c *Client) cordonFromLists(ctx context.Context, conn grpc.ClientConnInterface, self uint64) string {
	sessions, _ := controlpb.NewLeadershipRegistryServiceClient(conn).ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: c.MemberID()})
	if slices.Contains(sessions.GetCordoned(), c.MemberID()) {
		return obstacle.MemberCordoned
	}
	own, _ := controlpb.NewLeadershipPlacementServiceClient(conn).ListProcesses(ctx, &controlpb.ListProcessesRequest{MemberId: c.MemberID(), Process: c.o.Process})
	for _, p := range own.GetProcesses() {
		switch {
		case p.GetSession() != self:
		case p.GetIneligible() == obstacle.ZoneDrained:
			return obstacle.ZoneDrained
		case p.GetCordoned():
			return obstacle.ProcessCordoned
		}
	}
	return obstacle.Vacant
}

// askProtocol4 finds the verdict in the list of completed keys, which is all that protocol 4 offers.
func (j *jobCall) askProtocol4(ctx context.Context) (*controlpb.AwaitKeyResponse, error) {
	request := &controlpb.ListJobsRequest{Scope: j.Scope.ID, Linearizable: true}
	list, err := controlpb.NewLeadershipJobServiceClient(j.client).ListJobs(ctx, request)
	for _, found := range list.GetJobs() {
		if slices.Contains(found.GetCompletedKeys(), j.run.Key) {
			return &controlpb.AwaitKeyResponse{Verdict: core.KeyCompleted}, nil
		}
	}
	return &controlpb.AwaitKeyResponse{Verdict: core.KeyDue}, err
}

// consultOldNode derives the answer of a node before release 0.6 from the verdict on the key.
func (j *jobCall) consultOldNode(ctx context.Context, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	key, err := j.ask(ctx, r.GetWait().AsDuration())
	answer := &controlpb.TakeRunResponse{Next: string(runqueue.Campaign), Revision: key.GetRevision(), Verdict: key.GetVerdict(), ForgottenKeys: key.GetForgottenKeys()}
	if run := key.GetRunning(); run != nil {
		answer.Obstacle = &controlpb.RunObstacle{Kind: runqueue.Led, Detail: run.MemberId + " is running " + run.Key, MemberId: run.MemberId, Since: run.StartedAt}
	}
	switch {
	case answer.Verdict != core.KeyDue, answer.Obstacle != nil && r.NoWait:
		answer.Next = string(runqueue.Stop)
	case key.GetCrowded() && len(r.Sessions) == 0:
		answer.Next = string(runqueue.Watch)
	}
	return answer, err
}

// isCordoned is false if the cluster does not answer, or is too old to cordon scopes.
func (c *Client) isCordoned(ctx context.Context, scope string, linearizable bool) bool {
	list, _ := controlpb.NewLeadershipScopeCordonServiceClient(c).ListScopeCordons(ctx, &controlpb.ListScopeCordonsRequest{Scope: scope, Linearizable: linearizable})
	return len(list.GetCordons()) > 0
}

// metOldNodes reports whether a node has recently been older than 0.7.
func (c *Client) metOldNodes() bool {
	met := c.metOldNode.Load()
	return met != nil && time.Since(*met) <= oldNodesFor
}

// takeFromOldNode answers a request that has failed with err, if the node's release is the cause.
func (j *jobCall) takeFromOldNode(ctx context.Context, r *controlpb.TakeRunRequest, err error) (*controlpb.TakeRunResponse, error) {
	switch {
	case j.lock && (unsupported(err) || status.Code(err) == codes.InvalidArgument): // release 0.6 asks for a key
		j.client.metOldNode.Store(new(time.Now()))
		return mustCampaign(), nil
	case unsupported(err):
		return j.consultOldNode(ctx, r)
	}
	return nil, err
}
