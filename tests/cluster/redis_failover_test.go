//go:build setup

package cluster_test

import (
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// During a failover by hand, the nodes' address leads to a replica for a while. The nodes wait for a primary.
func TestNodesOutlastARedisFailover(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Store: string(storeserver.Redis)})
	server := redis.NewClient(&redis.Options{Addr: c.Store.Address()})
	defer func() { _ = server.Close() }()
	replicaOf := func(host, port string) {
		if err := server.Do(t.Context(), "REPLICAOF", host, port).Err(); err != nil {
			t.Fatal(err)
		}
	}
	host, port, _ := net.SplitHostPort(c.FreeAddress())
	replicaOf(host, port)
	for _, n := range c.Nodes {
		n.AwaitLogged(0, "the server is a replica")
	}
	replicaOf("NO", "ONE")
	c.AwaitSettled(recoveredWithin)
}
