package controller

import (
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	askEvery      = time.Second // the pause before the nodes are asked again
	complainEvery = 30 * time.Second
)

// campaign declares the leader's scope, for which the lock campaigns. It then holds this replica's share of the shards, until ctx
// ends or the cluster refuses it.
func (m *replica) campaign(ctx context.Context) error {
	if err := m.keepAsking(ctx, m.register); err != nil || m.options.Shards == 0 {
		return err
	}
	ready := m.shards.started()
	if m.options.Name != "" && m.settings.LeaderElection {
		ready = append(ready, m.Manager.Elected()) // the Lease's holder may be a replica that knows no shards
	}
	for _, c := range ready {
		select {
		case <-c:
		case <-ctx.Done():
			return nil
		}
	}
	return m.whileUsable(ctx, func(ctx context.Context) error { return m.keepAsking(ctx, m.tryShards) })
}

// register declares the leader's scope. It first asks for the refusals that would otherwise come only with the replica's election,
// when a rolling update has already stopped its predecessors.
func (m *replica) register(ctx context.Context) (done bool, _ error) {
	check := m.refuseShards
	if m.options.Shards > 0 {
		check = m.checkShardGrant
	}
	if err := check(ctx); err != nil {
		return false, err
	}
	if err := m.options.Client.Declare(ctx, client.Scope{ID: m.scope}); err != nil {
		return false, fmt.Errorf("cannot declare %s: %w", m.scope, err)
	}
	m.log.Info("the nodes have accepted this replica", "scope", m.scope)
	close(m.declared)
	return true, nil
}

// checkShardGrant changes nothing: a node checks the grant first, and then finds no such session.
func (m *replica) checkShardGrant(ctx context.Context) error {
	request := &controlpb.JoinShardsRequest{Name: m.set, Count: uint32(m.options.Shards), Session: math.MaxUint64}
	_, err := controlpb.NewLeadershipShardServiceClient(m.options.Client).JoinShards(ctx, request)
	if status.Code(err) == codes.PermissionDenied || unanswered(err) {
		return fmt.Errorf("cannot join the shards of %s: %w", m.set, err)
	}
	return nil
}

// keepAsking repeats a step until it is done or refused. It outlasts an outage of the nodes, so that the webhooks do too.
func (m *replica) keepAsking(ctx context.Context, step wait.ConditionWithContextFunc) error {
	complaints := rate.Sometimes{Interval: complainEvery}
	err := wait.PollUntilContextCancel(ctx, askEvery, true, func(ctx context.Context) (bool, error) {
		done, err := step(ctx)
		if ctx.Err() == nil && unanswered(err) {
			complaints.Do(func() { m.log.Error(err, "no node answers, so this replica cannot be elected; retrying") })
			return false, nil
		}
		return done, err
	})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the campaign was asked to end
	}
	return err
}

func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.ResourceExhausted
}

// tryShards runs the set, unless that would declare it while another replica leads. That replica could be a single leader,
// which reconciles every object. Together with refuseShards, this makes a rolling update to shards safe.
func (m *replica) tryShards(ctx context.Context) (ran bool, _ error) {
	set, err := shards.Open(ctx, m.options.Client, m.set, m.options.Shards)
	if err != nil {
		return false, err
	}
	defer func() { _ = set.Close() }() // it always returns nil
	if count, err := m.declaredShards(ctx); err != nil || count == 0 && !m.leader.admits(0) {
		return false, err
	}
	return true, set.Run(ctx, shards.Callbacks{
		Gained: func(led context.Context, shard int, _ client.Token) error {
			if err := m.informers.catchUp(led); err != nil {
				return err
			}
			m.shards.begin(shard, newTerm(led))
			return nil
		},
		Lost: func(_ context.Context, shard int, _ client.Token) {
			if err := m.shards.of(shard).finish(); err != nil {
				m.abort(err)
			}
		},
	})
}

// refuseShards returns an error unless a single leader may reconcile every object. If the shards exist, it stops the replica.
func (m *replica) refuseShards(ctx context.Context) error {
	count, err := m.declaredShards(ctx)
	if count > 0 {
		err = fmt.Errorf("Shards is 0, but %[1]s has %[2]d shards; set Shards to %[2]d, or stop all replicas and run: omnirelay mesh scopes retire 'shard/%[1]s/*'", m.set, count)
	}
	if err != nil && ctx.Err() == nil && !unanswered(err) {
		m.stop(err)
	}
	return err
}

func (m *replica) declaredShards(ctx context.Context) (uint32, error) {
	answer, err := controlpb.NewLeadershipShardServiceClient(m.options.Client).SummarizeShards(ctx, &controlpb.SummarizeShardsRequest{Name: m.set})
	if err != nil {
		return 0, fmt.Errorf("cannot list the shards of %s: %w", m.set, err)
	}
	return answer.GetSummary().GetScopes(), nil
}
