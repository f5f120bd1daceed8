//go:build setup

package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/logtest"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestConformance(t *testing.T) { logtest.Store(t, factory()) }

// TestReplicas runs replicas over the store.
func TestReplicas(t *testing.T) { logtest.Replicas(t, factory()) }

func factory() logtest.Factory {
	return logtest.Factory{
		Server: storeserver.Options{Kind: storeserver.Redis, Binary: program},
		Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
			return Open(ctx, siteOptions(at))
		},
		Damages: []logtest.Damage{
			damage("a foreign key", "head is a string, where a hash is right", []any{"DEL", "head"}, []any{"SET", "head", "mine"}),
			damage("no head", "its head is missing", []any{"DEL", "head"}),
			damage("another head", "cannot be read", []any{"HSET", "head", "value", "x"}),
			damage("no entries", "lacks entry", []any{"DEL", "names"}),
		},
		Fill: func(ctx context.Context, s *storeserver.Server) (func(context.Context) error, error) {
			limit := func(ctx context.Context, bytes string) error {
				return order(ctx, s.Address(), []any{"CONFIG", "SET", "maxmemory", bytes})
			}
			return func(ctx context.Context) error { return limit(ctx, "0") }, limit(ctx, "1")
		},
	}
}

func siteOptions(at logtest.Site) Options {
	o := testOptions(at.Address)
	o.Prefix, o.ClusterID = "/"+at.Place+"/", at.ClusterID
	return o
}

// damage runs commands whose second word is the name of a key below the prefix.
func damage(name, want string, commands ...[]any) logtest.Damage {
	return logtest.Damage{Name: name, Want: want, Do: func(ctx context.Context, at logtest.Site) error {
		for _, c := range commands {
			if err := order(ctx, at.Address, slices.Concat(c[:1], []any{fmt.Sprintf("/%s/%s", at.Place, c[1])}, c[2:])); err != nil {
				return err
			}
		}
		return nil
	}}
}

// order has the server run commands.
func order(ctx context.Context, address string, commands ...[]any) (err error) {
	c := redis.NewClient(&redis.Options{Addr: address, Protocol: 2, DisableIdentity: true, MaxRetries: -1})
	defer func() { err = errors.Join(err, c.Close()) }()
	for _, words := range commands {
		if err := c.Do(ctx, words...).Err(); err != nil {
			return err
		}
	}
	return nil
}
