package redisfence

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Fit checks that the server's settings keep every acknowledged write, because a lost high-water mark lets a stale
// leader in. The error lists each wrong or unreadable setting with its remedy. Fit checks every primary of a cluster
// and every reachable shard of a ring.
func (g *Guard) Fit(ctx context.Context) error {
	node := func(ctx context.Context, c *redis.Client) error {
		if err := fit(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", c.Options().Addr, err)
		}
		return nil
	}
	switch c := g.client.(type) {
	case *redis.ClusterClient:
		return c.ForEachMaster(ctx, node)
	case *redis.Ring:
		if c.Len() > 0 {
			return c.ForEachShard(ctx, node)
		}
	}
	return fit(ctx, g.client)
}

func fit(ctx context.Context, client redis.UniversalClient) error {
	var all []error
	for _, want := range []struct {
		setting string
		fit     func(string) bool
		problem string
	}{
		{"appendonly", is("yes"), "a restart loses the high-water marks; set appendonly yes"},
		{"appendfsync", is("always"), "a crash can lose the latest high-water marks; set appendfsync always"},
		{"no-appendfsync-on-rewrite", is("no"), "a crash during a rewrite can lose high-water marks; set no-appendfsync-on-rewrite no"},
		{"maxmemory-policy", func(v string) bool { return !strings.HasPrefix(v, "allkeys") }, "high-water marks can be evicted; set noeviction or a volatile-* policy"},
	} {
		values, err := client.ConfigGet(ctx, want.setting).Result()
		switch value, told := values[want.setting]; {
		case err != nil:
			all = append(all, fmt.Errorf("redisfence: %s cannot be read: %w", want.setting, err))
		case !told:
			all = append(all, fmt.Errorf("redisfence: the server does not report %s", want.setting))
		case !want.fit(value):
			all = append(all, fmt.Errorf("redisfence: %s is %s: %s", want.setting, value, want.problem))
		}
	}
	return errors.Join(all...)
}

func is(want string) func(string) bool { return func(v string) bool { return v == want } }
