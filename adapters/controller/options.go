package controller

import (
	"fmt"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

// Options configures the election. All replicas must use the same Name, Shards and Key.
type Options struct {
	// Name identifies the replicas, and is required. Their leader holds the scope controller/NAME, and their shards are
	// shard/NAME/0000 and so on.
	Name string
	// Shards is the number of shards over which requests are spread, up to [shards.Max]. By default the leader owns all requests.
	Shards int
	// Key returns the key that selects a request's shard, such as its namespace. It must depend only on the request. The default
	// is NAMESPACE/NAME.
	Key func(reconcile.Request) string
	// Client connects to the nodes, and the caller closes it. By default the manager opens and closes a client with the default
	// [client.Options], which finds the cluster file and the witness.
	Client *client.Client
}

func (o Options) validate() error {
	if o.Name == "" || strings.Contains(o.Name, "/") {
		return fmt.Errorf("Name is %.64q; set it to a name without a slash, such as \"widgets\"", o.Name)
	}
	if err := core.ParseScopeID(o.leaderScope()); err != nil {
		return fmt.Errorf("Name: %w", err)
	}
	if o.Shards < 0 || o.Shards > shards.Max {
		return fmt.Errorf("Shards is %d; set it to 0 for a single leader, or to at most %d", o.Shards, shards.Max)
	}
	return nil
}

func (o Options) leaderScope() string { return "controller/" + o.Name }

// shardOf returns the shard of a request. Without shards, all requests are in shard 0.
func (o Options) shardOf(r reconcile.Request) int {
	switch {
	case o.Shards == 0:
		return 0
	case o.Key == nil:
		return shards.Of(r.String(), o.Shards)
	}
	return shards.Of(o.Key(r), o.Shards)
}
