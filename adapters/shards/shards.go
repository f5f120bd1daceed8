// Package shards spreads the keys of a service over its processes:
//
//	orders, err := shards.Open(ctx, c, "orders", 1024)
//
// A key belongs to one shard for good, and a shard is a scope, with one leader at a time: its owner.
// docs/shards.md has a whole service.
package shards

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/bits"
	"strconv"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/core"
)

const (
	// Max is the most shards of one set: their numbers have four digits.
	Max = 10_000
	// labelCount is the label of each shard that says how many there are.
	labelCount = "shards"
)

// Set is the shards of one service. It is safe for concurrent use.
type Set struct {
	client *client.Client
	name   string
	count  int
	table  *route.Table
	gate   route.Gate
}

// Open returns the set shard/NAME/0000 and following, of 1 to Max shards, for a process that serves them or only
// calls their owners. It is of use until c is closed; ctx bounds this call. It refuses a set that is declared
// with another count.
func Open(ctx context.Context, c *client.Client, name string, count int) (*Set, error) {
	s := &Set{client: c, name: name, count: count}
	if count < 1 || count > Max {
		return nil, fmt.Errorf("shards: count: %d, want 1 to %d", count, Max)
	}
	if err := core.ParseScopeID(s.Scope(0)); err != nil {
		return nil, fmt.Errorf("shards: name: %w", err)
	}
	if _, err := s.undeclared(ctx); err != nil {
		return nil, err
	}
	s.table = route.Follow(context.Background(), c, s.prefix()+"*")
	return s, nil
}

func (s *Set) prefix() string { return core.KindShard + "/" + s.name + "/" }

func (s *Set) labels() map[string]string { return map[string]string{labelCount: strconv.Itoa(s.count)} }

// Scope is the id of a shard's scope.
func (s *Set) Scope(shard int) string { return fmt.Sprintf("%s%04d", s.prefix(), shard) }

// Of is the shard of a key, from 0. The shards are equal ranges of the first 8 bytes of the key's SHA-256, read as
// a big-endian number. Stored data depends on this: it never changes.
func (s *Set) Of(key string) int {
	sum := sha256.Sum256([]byte(key))
	shard, _ := bits.Mul64(binary.BigEndian.Uint64(sum[:]), uint64(s.count))
	return int(shard)
}

// Owner returns who owns a key, as far as this process has heard. While nobody does it waits: see route.Table.
func (s *Set) Owner(ctx context.Context, key string) (route.Leader, error) {
	owner, err := s.table.Leader(ctx, s.Scope(s.Of(key)))
	if err != nil {
		return route.Leader{}, err
	}
	return owner, s.agrees(owner.Scope, owner.Labels)
}

// Table has the owners of all shards.
func (s *Set) Table() *route.Table { return s.table }

// Callbacks tell a process what it owns. Those of one shard take turns; those of different shards run side by
// side. Each may be nil.
type Callbacks struct {
	// Gained is called before the first call for a shard is admitted, with a context of client.Client.Run. After an
	// error the shard is given up, and Lost is not called.
	Gained func(ctx context.Context, shard int, t client.Token) error
	// Lost is called after the last call has returned. In a hand-over the successor waits for it, for
	// client.Options.Grace at most: client.Leading(ctx) says whether the shard is still held.
	Lost func(ctx context.Context, shard int, t client.Token)
}

// Run declares the shards if nobody has, and owns this process's share of them until ctx ends. It returns as
// client.Client.Run does.
func (s *Set) Run(ctx context.Context, on Callbacks) error {
	if err := s.declare(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	all := []client.Scope{{Kind: core.KindShard, Namespace: s.name, Labels: s.labels()}}
	return s.client.Run(ctx, all, func(ctx context.Context, t client.Token) error {
		shard, _ := strconv.Atoi(t.Labels[core.LabelShardID])
		if shard < 0 || shard >= s.count || s.Scope(shard) != t.Scope {
			return fmt.Errorf("%s is none of the %d shards of %s; retire it", t.Scope, s.count, s.name)
		}
		if on.Gained != nil {
			if err := on.Gained(ctx, shard, t); err != nil {
				return err
			}
		}
		if on.Lost != nil {
			defer on.Lost(context.WithoutCancel(ctx), shard, t)
		}
		return s.gate.Serve(ctx, t)
	})
}

// Do calls f if this process owns the key now, and keeps the shard from being handed over until f has returned:
// see route.Gate. Else it returns a *route.MisroutedError.
func (s *Set) Do(ctx context.Context, key string, f func(ctx context.Context) error) error {
	return s.gate.Do(ctx, s.Scope(s.Of(key)), 0, f)
}
