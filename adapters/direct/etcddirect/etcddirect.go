// Package etcddirect elects leaders among the copies of an application that share an etcd cluster. It needs no cluster
// of nodes. docs/build/direct.md describes this direct mode, with its guarantees and limits.
package etcddirect

import (
	"context"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
)

// Open connects to a URL such as etcd://a,b,c, and returns the SDK's client. It treats ctx and o as
// [github.com/omnirelay/leadership/adapters/direct/pgdirect.Open] does.
func Open(ctx context.Context, url string, o client.Options) (*client.Client, error) {
	return direct.OpenURL(ctx, "etcd", etcd.OpenDirect, url, o)
}
