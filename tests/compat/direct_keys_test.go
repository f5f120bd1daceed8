//go:build compat

package compat_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// directKeys returns the jobs of some scopes with their keys. The CLI of s needs a start for each scope, so today's CLI reads
// only the first one.
func (c *cluster) directKeys(s *source, scopes []string) (all []object) {
	c.t.Helper()
	for i, scope := range scopes {
		if s == today && i > 0 {
			return append(all, c.observeKeys(scopes[i:])...)
		}
		var keys struct{ Jobs []object }
		c.readJSON(s, &keys, "jobs", "keys", "--scope", scope)
		all = append(all, keys.Jobs...)
	}
	return all
}

// observeKeys makes the call of omnirelay jobs keys for each scope, on one copy with that command's options.
func (c *cluster) observeKeys(scopes []string) (all []object) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	kind, _, _ := strings.Cut(c.store, ":")
	driver := map[string]direct.Driver{"postgres": postgres.OpenDirect, "etcd": etcd.OpenDirect, "redis": redis.OpenDirect}[kind]
	observer, err := direct.Start(ctx, direct.Options{
		Store: kind, Existing: true, Observer: true, Member: client.Options{Logger: slog.New(slog.DiscardHandler)},
		Open: func(ctx context.Context, logger *slog.Logger) (*stores.Log, error) {
			return driver(ctx, stores.DirectOptions{URL: c.store, Logger: logger, Existing: true})
		},
	})
	must(c.t, err)
	defer observer.Client.Close()
	for _, scope := range scopes {
		answer, err := controlpb.NewLeadershipJobServiceClient(observer.Client).ListJobs(ctx, &controlpb.ListJobsRequest{Scope: scope})
		must(c.t, err)
		var keys struct{ Jobs []object }
		must(c.t, json.Unmarshal(wire.JSON(answer), &keys))
		all = append(all, keys.Jobs...)
	}
	return all
}
