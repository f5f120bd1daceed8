package controller

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// askEvery is the pause before the nodes are asked about the shards again.
const askEvery = time.Second

// campaign holds this replica's share of the scopes until ctx ends or the cluster refuses it.
func (m *replica) campaign(ctx context.Context) error {
	ready := []<-chan struct{}{m.Manager.Elected()} // closed at once, unless the Kubernetes Lease is still in use
	for _, g := range m.wrapped() {
		ready = append(ready, g.started)
	}
	for _, c := range ready {
		select {
		case <-c:
		case <-ctx.Done():
			return nil
		}
	}
	// Rebalancing counts the leader's scope beside the shards, but leaves a lock alone. Moving it would end the leader's process.
	scope := client.Scope{ID: m.options.leaderScope(), AsLock: m.options.Shards > 0}
	return m.whileReachable(ctx, func(ctx context.Context) error {
		all, ctx := errgroup.WithContext(ctx)
		all.Go(func() error { return m.options.Client.Run(ctx, []client.Scope{scope}, m.lead) })
		if m.options.Shards > 0 {
			all.Go(func() error { return m.ownShards(ctx) })
		}
		return all.Wait()
	})
}

// lead is called for each term of the leader's scope.
func (m *replica) lead(led context.Context, _ client.Token) error {
	single := m.options.Shards == 0
	if single {
		if err := m.refuseShards(led); err != nil {
			return err
		}
	}
	if err := m.informers.catchUp(led); err != nil {
		return err
	}
	runnables := newTerm(led)
	m.leader.begin(runnables)
	var terms sync.WaitGroup
	terms.Go(func() { m.finish(runnables) })
	if single {
		m.finish(m.own(led, 0))
	}
	terms.Wait()
	return nil
}

// own begins to reconcile a shard. The term must be visible before the requests are queued, or a worker would drop them.
func (m *replica) own(led context.Context, shard int) *term {
	t := newTerm(led)
	m.owned.add(shard, t)
	for _, g := range m.wrapped() {
		g.requests.queueAll(shard)
	}
	return t
}

// finish returns when a term and its work have ended.
func (m *replica) finish(t *term) {
	<-t.led.Done()
	if err := t.finish(); err != nil {
		m.abort(err)
	}
}

// ownShards holds this replica's share of the shards. It outlasts an outage of the nodes, so that the webhooks do too.
func (m *replica) ownShards(ctx context.Context) error {
	err := wait.PollUntilContextCancel(ctx, askEvery, true, func(ctx context.Context) (bool, error) {
		ran, err := m.tryShards(ctx)
		if ctx.Err() == nil && unanswered(err) {
			m.log.Error(err, "cannot open the shards; retrying")
			return false, nil
		}
		return ran, err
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
	set, err := shards.Open(ctx, m.options.Client, m.options.Name, m.options.Shards)
	if err != nil {
		return false, err
	}
	defer func() { _ = set.Close() }() // it always returns nil
	if count, err := m.declaredShards(ctx); err != nil || count == 0 && !m.leader.leads() {
		return false, err
	}
	return true, set.Run(ctx, shards.Callbacks{
		Gained: func(led context.Context, shard int, _ client.Token) error {
			if err := m.informers.catchUp(led); err != nil {
				return err
			}
			m.own(led, shard)
			return nil
		},
		Lost: func(_ context.Context, shard int, _ client.Token) { m.finish(m.owned.of(shard)) },
	})
}

// refuseShards returns an error unless a single leader may reconcile every object. If the shards exist, it stops the replica.
func (m *replica) refuseShards(ctx context.Context) error {
	count, err := m.declaredShards(ctx)
	if count > 0 {
		err = fmt.Errorf("Shards is 0, but %[1]s has %[2]d shards; set Shards to %[2]d, or stop all replicas and run: omnirelay mesh scopes retire 'shard/%[1]s/*'", m.options.Name, count)
	}
	if err != nil && ctx.Err() == nil && !unanswered(err) {
		m.stop(err)
	}
	return err
}

func (m *replica) declaredShards(ctx context.Context) (uint32, error) {
	answer, err := controlpb.NewLeadershipShardServiceClient(m.options.Client).SummarizeShards(ctx, &controlpb.SummarizeShardsRequest{Name: m.options.Name})
	if err != nil {
		return 0, fmt.Errorf("cannot list the shards of %s: %w", m.options.Name, err)
	}
	return answer.GetSummary().GetScopes(), nil
}
