package controller

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

// Options configures the election. Every field is optional. All replicas must use the same Name, Shards and Key.
type Options struct {
	// Name makes one election of all replicas that have this name, in any namespace or Kubernetes cluster. Their leader holds the
	// scope controller/NAME, and their shards are shard/NAME/0000 and so on. They hold an election even without the manager's
	// LeaderElection. With that option, only the leader owns shards.
	//
	// By default the names come from the manager's Lease: controller/NAMESPACE/ID and shard/NAMESPACE.ID/0000.
	Name string
	// Shards is the number of shards over which the requests of controllers from [Complete] are spread, up to [shards.Max].
	// By default the leader owns all requests.
	Shards int
	// Key returns the key that selects a request's shard, such as its namespace. It must depend only on the request. The default
	// is NAMESPACE/NAME.
	Key func(reconcile.Request) string
	// Client connects to the nodes, and the caller closes it. By default the manager opens and closes a client that finds the
	// cluster file and the witness, and whose TTL is the manager's LeaseDuration.
	Client *client.Client
}

func (o Options) validate() error {
	if strings.Contains(o.Name, "/") {
		return fmt.Errorf("Name is %.64q; set it to a name without a slash, such as \"widgets\"", o.Name)
	}
	if err := core.ParseScopeID(scopePrefix + o.Name); err != nil && o.Name != "" {
		return fmt.Errorf("Name: %w", err)
	}
	if o.Shards < 0 || o.Shards > shards.Max {
		return fmt.Errorf("Shards is %d; set it to 0 for a single leader, or to at most %d", o.Shards, shards.Max)
	}
	return nil
}

const scopePrefix = "controller/"

// names returns the leader's scope and the name of the set of shards. lease is NAMESPACE/ID.
func (o Options) names(lease string) (scope, set string, _ error) {
	if o.Name != "" {
		return scopePrefix + o.Name, o.Name, nil
	}
	namespace, id, _ := strings.Cut(lease, "/")
	scope = scopePrefix + namespace + "/" + segment(id)
	if err := core.ParseScopeID(scope); err != nil {
		return "", "", fmt.Errorf("cannot name a scope after the lock %.300q; correct LeaderElectionNamespace and LeaderElectionID, or set Name: %w", lease, err)
	}
	return scope, segment(namespace + "." + id), nil // a namespace has no dot
}

// segment shortens a name that is too long for one segment of a scope, and keeps it distinct with a hash.
func segment(name string) string {
	if len(name) <= core.MaxScopeSegment {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.*s-%x", core.MaxScopeSegment-9, name, sum[:4])
}

func (o Options) shardOf(r reconcile.Request) int {
	if o.Key == nil {
		return shards.Of(r.String(), o.Shards)
	}
	return shards.Of(o.Key(r), o.Shards)
}
