// Package stores runs the calls of package core/store on a real server, concurrently and with timeouts. Each subpackage
// is the driver for one kind of server.
//
// # Writing a driver
//
// A driver must meet the store contract in docs/internals/safety.md.
//
//  1. Implement [Cells]. If your server can only replace one value conditionally, keep an index of the cells in that
//     value, as the S3 driver does. A server that has no conditional write, or loses data without changing its identity, is
//     unsuitable.
//  2. Return store.Unfitf for a server that must not be used. The node then exits, so say how to fix it. Return
//     [Deniedf] for a condition that can pass, such as a refused password.
//  3. To support rotation, call stores.Credentials.Current for each new connection. For direct mode, compare
//     Change.Replaces. You may implement Watch, which only makes copies read sooner. Report Sight.Clock or honour
//     Change.Countdowns, or no job is ever overdue. Leave lost cells out of a look; core/store detects that.
//  4. Run logtest.Store and logtest.Replicas against real servers, as adapters/stores/redis/conformance_test.go does.
//  5. Return stores.Open(ctx, cells, clusterID) from the function that you pass to node.WithStore. To add the driver to
//     leaderd, extend adapters/config and adapters/node/allstores.
package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/resolve"
)

const (
	defaultTimeout = 10 * time.Second // of Open, and of a call that names none
	turnWithin     = 3 * time.Second  // one change of the head: others wait for it
)

// Cells is a driver. Look and Change are those of store.Server; they may be called concurrently, and
// return by the end of ctx.
type Cells interface {
	Look(ctx context.Context, r store.Range) (store.Sight, error)
	Change(ctx context.Context, c *store.Change) (version uint64, err error)
	Close() error
}

// addressed is a driver that reports each host:port to which it may connect.
type addressed interface{ Addresses() []string }

// monotonic is a driver whose settings can ask for [store.Client.MonotonicOnly].
type monotonic interface{ MonotonicOnly() bool }

// hurried is a driver that can replace a dead connection on which one change of the head holds up another.
type hurried interface{ Hurry() }

// denied is a refusal that a running log waits out, since an operator may lift it. To Open it is a
// mistake in the settings.
type denied struct{ error }

// Deniedf returns an error that is a *store.UnfitError from Open, and may pass later on.
func Deniedf(format string, args ...any) error { return denied{fmt.Errorf(format, args...)} }

// Log is the log of one cluster on a server.
type Log struct {
	cells              Cells
	client             store.Client
	contact            *overtime.Contact
	changing, fetching *semaphore.Weighted
	volatile           atomic.Bool
}

// New returns the log of a cluster without contacting the server. Unlike [Open], it checks nothing.
func New(c Cells, cluster string) *Log {
	return &Log{cells: c, client: store.Client{Cluster: cluster}, changing: semaphore.NewWeighted(1), fetching: semaphore.NewWeighted(1)}
}

// Open returns the log of a cluster, if the server passes the driver's checks and what lies there is
// that log or nothing. After an error c is closed; it is a *store.UnfitError if trying again cannot help.
func Open(ctx context.Context, c Cells, cluster string, checks ...func(context.Context) error) (*Log, error) {
	if remote, ok := c.(addressed); ok { // a lookup may take longer than any request is allowed to
		if err := resolve.Await(ctx, remote.Addresses()...); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	l := New(c, cluster)
	l.contact = overtime.From(ctx)
	for _, check := range append(checks, func(ctx context.Context) error { return l.client.Check(&server{ctx, l}) }) {
		err := check(ctx)
		if errors.As(err, new(denied)) {
			err = store.Unfitf("%v", err)
		}
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	if m, ok := c.(monotonic); ok {
		l.client.MonotonicOnly = m.MonotonicOnly()
	}
	return l, nil
}

// KeepWholeTrail stops the log from dropping all but the newest 100,000 audit records. The caller must then bound the
// trail with [store.TrimTrail] calls, as a node does. Call it before the first call of [Log.Do].
func (l *Log) KeepWholeTrail() { l.client.KeepWholeTrail = true }

// Close ends all calls.
func (l *Log) Close() error { return l.cells.Close() }

// Do makes one call. It never returns nil, and returns by c.Timeout or the end of ctx.
func (l *Log) Do(ctx context.Context, c *store.Call) *store.Reply {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, defaultTimeout))
	defer cancel()
	if c.Fetch != nil {
		if err := l.fetching.Acquire(ctx, 1); err != nil {
			return &store.Reply{ID: c.ID, Status: store.Failed, Text: "an earlier fetch is still in progress: " + err.Error()}
		}
		defer l.fetching.Release(1)
	}
	return l.client.Do(&server{ctx, l}, c)
}

// server is the store.Server of one call.
type server struct {
	ctx context.Context
	log *Log
}

func (s *server) Look(r store.Range) (store.Sight, error) {
	sight, err := s.log.cells.Look(s.ctx, r)
	if err == nil {
		s.log.volatile.Store(sight.Volatile)
	}
	return sight, s.note(err)
}

func (s *server) Change(c *store.Change) (uint64, error) {
	version, err := s.log.cells.Change(s.ctx, c)
	return version, s.note(err)
}

// note reports an answer, for the drivers whose connections do not.
func (s *server) note(err error) error {
	if err == nil {
		s.log.contact.Heard()
	}
	return err
}

// awaitTurn waits for the earlier changes of the head, and hurries the driver after half of the time that ctx allows.
func (l *Log) awaitTurn(ctx context.Context) error {
	end, bounded := ctx.Deadline()
	if h, ok := l.cells.(hurried); ok && bounded {
		defer time.AfterFunc(time.Until(end)/2, h.Hurry).Stop()
	}
	return l.changing.Acquire(ctx, 1)
}

func (s *server) InTurn(change func() error) error {
	call := s.ctx
	if err := s.log.awaitTurn(call); err != nil {
		return fmt.Errorf("an earlier change is still in progress: %w", err)
	}
	defer s.log.changing.Release(1)
	turn, cancel := context.WithTimeout(call, turnWithin)
	defer cancel()
	s.ctx = turn
	defer func() { s.ctx = call }()
	return change()
}
