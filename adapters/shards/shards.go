// Package shards spreads the keys of a service over its processes.
//
// Each key belongs permanently to one shard. Each shard is a scope, and its leader is the shard's owner. Every process
// calls [Open] and then [Set.RunAndDrain] to own its share of the shards. [Set.Handler] and [Set.Transport] send HTTP requests
// to the owner of a key, and [Set.Do] runs other work only at the owner.
//
// The cluster gives every process the same number of shards. To place them by load instead, let the workers serve
// [Set.LoadHandler], and run a [Coordinator] with [Balance] or a policy of your own.
package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/member/shardset"
)

const (
	// Max is the largest number of shards in one set: 10,000.
	Max = shardset.Max
	// labelCount is the label of each shard that says how many there are.
	labelCount = shardset.LabelCount
)

// ErrClosed reports that a call needed the owner of a shard after [Set.Close].
var ErrClosed = errors.New("the set of shards is closed; open it again")

// Set represents the shards of one service. It is safe for concurrent use.
type Set struct {
	client *client.Client
	name   string
	count  int
	table  func() *route.Table     // starts following at the first call
	end    context.CancelCauseFunc // ends the table
	filled atomic.Bool             // Table has waited once
	gate   route.Gate
	ready  readiness
	// stoppedAt is when the last Run returned, or nil.
	stoppedAt atomic.Pointer[time.Time]
	// unlabelled means that the shards were found complete but without labelCount, as the nodes' configuration declares them.
	unlabelled atomic.Bool
	adopts     atomic.Bool     // at least one shard was found without labelCount
	totals     []atomic.Uint64 // from AddLoad, by shard
	meters     []meter         // by shard
	opening    []atomic.Bool   // by shard: Gained is running or has failed
	closing    []atomic.Bool   // by shard: Lost is running
}

// Open returns the set of count shards whose scopes are shard/NAME/0000, shard/NAME/0001 and so on. The count must be
// between 1 and [Max], and must match that of the declared shards and of the live workers. Use the set to own shards or only
// to call their owners. The nodes' configuration may declare the shards, if it lists exactly these ids.
//
// The set works until it or c is closed; ctx limits only this call. Open waits for nodes that are slow or overloaded, and fails
// if it can reach none.
func Open(ctx context.Context, c *client.Client, name string, count int) (*Set, error) {
	s := &Set{client: c, name: name, count: count}
	if count < 1 || count > Max {
		return nil, fmt.Errorf("shards: count: %d, want 1 to %d", count, Max)
	}
	if err := core.ParseScopeID(s.Scope(0)); err != nil {
		return nil, fmt.Errorf("shards: name: %w", err)
	}
	memberships.awaitOthers(ctx, s)
	if err := retry(ctx, s.check, whileNodesAreThere()); err != nil {
		return nil, err
	}
	s.totals, s.opening = make([]atomic.Uint64, count), make([]atomic.Bool, count)
	s.meters, s.closing = make([]meter, count), make([]atomic.Bool, count)
	life, end := context.WithCancelCause(context.Background())
	s.table, s.end = sync.OnceValue(func() *route.Table { return route.Follow(life, c, s.prefix()+"*") }), end
	return s, nil
}

// Close releases the set's routing table and its stream from a node. Call it when a program that keeps its client no longer
// needs the set, even if the shards have been retired. It always returns nil, and may be called again.
//
// Routed calls that start later or still wait for an owner fail with [ErrClosed], and [Set.Handler] answers 502 instead of
// forwarding. Calls that have been sent go on. Close does not stop [Set.Run] or a [Coordinator]; end their contexts.
func (s *Set) Close() error {
	s.end(ErrClosed)
	s.filled.Store(true)
	return nil
}

func (s *Set) prefix() string { return core.KindShard + "/" + s.name + "/" }

func (s *Set) labels() map[string]string { return shardset.Labels(s.count, s.unlabelled.Load()) }

// Scope returns the scope id of a shard.
func (s *Set) Scope(shard int) string { return shardset.Scope(s.name, shard) }

// Of returns the shard of a key among count shards, counting from 0. It reads the first 8 bytes of the key's SHA-256 hash as a big-endian
// number, and divides that range equally among the shards. This mapping never changes, so stored data can depend on it.
func Of(key string, count int) int { return shardset.Of(key, count) }

// Of returns the shard of a key in this set, as the function [Of] does.
func (s *Set) Of(key string) int { return Of(key, s.count) }

// Owner returns the last known owner of a key. If there is none, it waits as [route.Table.Leader] does.
func (s *Set) Owner(ctx context.Context, key string) (route.Leader, error) {
	owner, err := s.table().Leader(ctx, s.Scope(s.Of(key)))
	if err != nil {
		return route.Leader{}, err
	}
	return owner, s.checkOwner(ctx, owner)
}

// Table returns the routing table that tracks the owners of all shards. The set starts the table when it first needs an
// owner, because a process that only receives routed calls would otherwise pay for every move of every shard. The first
// call of Table waits up to a second for the table to fill.
func (s *Set) Table() *route.Table {
	for end := time.Now().Add(time.Second); !s.filled.Load(); time.Sleep(5 * time.Millisecond) {
		if s.table().Cursor() != (core.Cursor{}) || time.Now().After(end) {
			s.filled.Store(true)
		}
	}
	return s.table()
}

// Callbacks tell a process which shards it owns. Callbacks for one shard never overlap, and callbacks for different
// shards run concurrently. Either may be nil.
type Callbacks struct {
	// Gained runs before the first call for a shard is admitted. Its context is that of [client.Client.Run]. If it
	// returns an error, the shard is released and Lost is not called. The process gets more shards only as Gained
	// succeeds. [client.Options.OpenTimeout] limits its time.
	Gained func(ctx context.Context, shard int, t client.Token) error
	// Lost runs after the last call for a shard has returned. During a handover, the successor waits for both, unless
	// [client.Options.Grace] ends the wait. Use [client.Leading] to check whether the process still owns the shard.
	// A routed call from Lost to a shard that this process is closing waits for its whole timeout.
	Lost func(ctx context.Context, shard int, t client.Token)
}

// SetLinger sets how long a handover lets running calls finish; see [route.Gate.Linger]. Call it before [Set.Run].
func (s *Set) SetLinger(d time.Duration) { s.gate.Linger = d }

// Run declares any missing shards and owns this process's share of them until ctx ends. Shards move gradually: a second
// process has its half of 1,024 shards after about 30 seconds. Run returns the same errors as [client.Client.Run].
//
// When ctx ends, Run releases all shards at once, and their successors start unprepared. [Set.RunAndDrain] avoids that.
//
// While Run lasts, the cluster refuses every other count. With each new session, Run has its own count checked before it opens a
// shard, and declares the shards again that the registry has lost. It returns an error if either is refused.
// While the nodes are slow or overloaded, it retries. Like [Open], it fails if it finds no node at its start.
func (s *Set) Run(ctx context.Context, on Callbacks) error { return s.RunAndDrain(ctx, 0, on) }

// RunAndDrain is like [Set.Run], but when ctx ends, it serves each shard until its successor has prepared, for at most the time
// within; see [client.Client.RunAndDrain]. Keep the HTTP server running until it returns.
func (s *Set) RunAndDrain(ctx context.Context, within time.Duration, on Callbacks) error {
	if err := retry(ctx, s.declare, whileNodesAreThere()); err != nil && ctx.Err() == nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	left := memberships.enter(s)
	defer memberships.exit(s)
	refused, admitted := make(chan error, 1), newAdmission()
	go func() { refused <- s.keepJoined(ctx, admitted, left); stop() }()
	err := s.own(ctx, within, admitted, on)
	stop()
	return cmp.Or(err, <-refused)
}

func (s *Set) own(ctx context.Context, within time.Duration, admitted *admission, on Callbacks) error {
	all := []client.Scope{{Kind: core.KindShard, Namespace: s.name, Labels: s.selectorLabels(), ReportsOpen: true, OnPrepare: s.onPrepare}}
	defer campaigns.add(s)()
	defer func() { s.stoppedAt.Store(new(time.Now())) }()
	return s.client.RunAndDrain(ctx, all, within, func(ctx context.Context, t client.Token) error {
		if !admitted.await(ctx, t.Session) {
			return nil
		}
		shard, ok := s.shardOf(t)
		if !ok {
			return s.holdStray(ctx, t)
		}
		if err := s.gain(ctx, on, shard, t); err != nil {
			return err
		}
		if on.Lost != nil {
			defer func() {
				s.closing[shard].Store(true)
				defer s.closing[shard].Store(false)
				on.Lost(context.WithoutCancel(ctx), shard, t)
			}()
		}
		_ = client.Opened(ctx) // it fails only if the leadership has ended, which Serve notices too
		return s.gate.Serve(ctx, t)
	})
}

// Do calls f if this process owns the key, and a handover of the shard waits until f returns; see [route.Gate.Do].
// Otherwise it returns a *[route.MisroutedError].
func (s *Set) Do(ctx context.Context, key string, f func(ctx context.Context) error) error {
	shard := s.Of(key)
	return s.gate.Do(ctx, s.Scope(shard), 0, func(ctx context.Context) error {
		s.meters[shard].add(1)
		defer s.meters[shard].add(-1)
		return f(ctx)
	})
}
