package leadershiptest

import (
	"context"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Registry returns an administrator's API client, which can declare, retire, cordon, drain, evict and read.
func (c *Cluster) Registry() controlpb.LeadershipRegistryServiceClient {
	return c.inner.Registry()
}

// ScopeCordons returns an administrator's client of the calls that cordon scopes.
func (c *Cluster) ScopeCordons() controlpb.LeadershipScopeCordonServiceClient {
	return controlpb.NewLeadershipScopeCordonServiceClient(c.inner.Operator)
}

// Transfer waits until a member campaigns for a scope, asks the leader to hand the scope over to it, and then
// waits like [Cluster.AwaitLeader]. A transfer names a member id, so give each client its own.
func (c *Cluster) Transfer(scope string, to *client.Client) client.Token {
	c.t.Helper()
	return c.inner.Transfer(scope, to)
}

// AwaitLeader advances time until a member leads a scope and its function has blocked or returned. It fails the
// test after five virtual minutes.
func (c *Cluster) AwaitLeader(scope string, member *client.Client) (t client.Token) {
	c.t.Helper()
	return c.inner.AwaitLeader(scope, member)
}

// Guard returns a guard for a resource that starts now. A guard refuses stale fencing tokens.
func (c *Cluster) Guard() *fence.Guard {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testcluster.Patience)
	defer cancel()
	g, err := fence.New(ctx, fence.Options{Registry: c.Registry()})
	if err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	return g
}
