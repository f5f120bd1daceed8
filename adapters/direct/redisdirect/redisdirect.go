// Package redisdirect elects leaders among the copies of an application that share a Redis server. It needs no cluster
// of nodes. docs/build/direct.md describes this direct mode, with its guarantees and limits.
package redisdirect

import (
	"context"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores/redis"
)

// Open connects to a URL such as redis://elections/0, and returns the SDK's client. It treats ctx and o as
// [github.com/omnirelay/leadership/adapters/direct/pgdirect.Open] does.
//
// Do not use a database that serves as a cache: clearing it erases the history of every job. For the same reason, a
// registry's first job is refused if the server has neither an append-only file nor a replica, unless the environment has
// LEADERSHIP_ACCEPT_DATA_LOSS=1.
func Open(ctx context.Context, url string, o client.Options) (*client.Client, error) {
	return direct.OpenURL(ctx, "redis", redis.OpenDirect, url, o)
}
