// Package direct is not for use outside this module.
// It runs one copy in direct mode: a replica of the registry on a shared store, with the public API served
// in memory to the SDK and the tools of the same process. It links no store driver.
package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/server/jobs"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/clock"
)

const (
	// DefaultTTL is as long as the failover time of five seconds allows, because each renewal costs two transactions.
	DefaultTTL = 4 * time.Second

	snapshotEntries = 256 // few, because every start of a copy replays them
	readyWithin     = 30 * time.Second
	tidyWithin      = 2 * time.Second
)

// Options configure a [Copy].
type Options struct {
	// Store is the kind of store: postgres, etcd or redis.
	Store string
	// Open opens the log. It is called once the other options are known to be valid, and again for each call while the
	// copy stands by.
	Open func(context.Context, *slog.Logger) (*stores.Log, error)
	// Member configures the SDK. A tool leaves MemberID empty.
	Member client.Options
	// Logger receives messages about the store. The default is Member.Logger.
	Logger *slog.Logger
	// Existing refuses a store without a registry, with [stores.ErrNoRegistry].
	Existing bool
	// Observer is set by tools. Their copy reads a registry of an outdated protocol as it is, and refuses to change it.
	Observer bool
	// OnRaiseWait is called if the start waits for copies of an earlier release to stop, with a text that names them. It may be nil.
	OnRaiseWait func(reason string)
	// Contact is told whether the store answers, for a caller that extends its timeout meanwhile. It may be nil.
	Contact *overtime.Contact
	// Health is [service.Options.Health], for a tool that keeps watching the registry. It may be nil. If it is set, the copy also
	// keeps checking that the store accepts writes.
	Health *health.Watch
	// OnWrites is called with the store's error when such a check finds that it refuses writes, and with "" when that ends. It may be nil.
	OnWrites func(refusal string)
	// OnRecords and OnStoreCall are those of [host.Options], for a tool that serves metrics. They may be nil.
	OnRecords   func([]*core.Record)
	OnStoreCall func(c *store.Call, reply *store.Reply, took time.Duration)
}

// Copy is a running copy. Closing its client stops it.
type Copy struct {
	Client *client.Client

	kind    string // of the store
	contact *overtime.Contact
	logger  *slog.Logger
	clock   clock.Source // nil: the machine's
	store   *watchedStore
	host    *host.Host
	front   *front
	writes  writes

	jobs        *jobs.Desk
	jobsChanged chan struct{}

	life    context.Context // its cause is why the replica halted
	end     context.CancelCauseFunc
	running sync.WaitGroup
}

// Start returns once the copy has read the registry. ctx bounds only the start.
func Start(ctx context.Context, o Options) (_ *Copy, err error) {
	m := &o.Member
	jobTTL := m.TTL
	switch {
	case m.TTL > core.MaxJobTTL:
		return nil, store.Unfitf("ttl: %v; want %v to %v in direct mode, or up to %v for jobs", m.TTL, core.MinDirectTTL, core.MaxDirectTTL, core.MaxJobTTL)
	case m.TTL > core.MaxDirectTTL: // elections wait for the copy's own TTL after a restart of the store
		m.TTL = min(max(DefaultTTL, 3*m.Margin), core.MaxDirectTTL)
	case m.RaiseTTL:
		jobTTL = 0
	}
	m.TTL, m.Logger = cmp.Or(m.TTL, DefaultTTL), cmp.Or(m.Logger, slog.Default())
	o.Logger = cmp.Or(o.Logger, m.Logger)
	c := &Copy{contact: cmp.Or(o.Contact, overtime.NewContact()), logger: o.Logger, clock: m.Clock, jobsChanged: make(chan struct{}, 1)}
	c.kind, c.writes.onChange = o.Store, o.OnWrites
	c.jobs = &jobs.Desk{Queue: runqueue.New(rand.Uint64()), Clock: cmp.Or[clock.Source](m.Clock, &clock.Clock{}), Wake: c.wakeJobs}
	c.life, c.end = context.WithCancelCause(context.Background())
	id := core.NodeID(rand.Uint64() | 1)
	open := func(ctx context.Context, logger *slog.Logger) (*stores.Log, error) {
		return o.Open(overtime.With(ctx, c.contact), logger)
	}
	c.store = newWatchedStore(newConnection(open, func() { c.host.Deliver(log.Message{From: id, To: id, Written: &log.Written{}}) }), o.Logger)
	c.store.contact = c.contact
	if o.Health != nil {
		c.store.onLostWrites = o.Health.StoreLostWrites
	}
	m.Copy = link{c, jobTTL}
	c.host, err = host.NewDirect(host.Options{
		Core: log.Config{
			ID: id, Voters: []core.NodeID{id}, Name: "registry", ClusterID: store.DirectCluster, Store: true, DirectTTL: m.TTL,
			Epsilon: m.ClockDrift, FormationWindow: time.Millisecond, SnapshotEntries: snapshotEntries, BootID: bootID(m.Clock),
			Planner: c.jobs.Queue, Observer: o.Observer,
		},
		Log: noDisk{}, Store: c.store, Clock: c.jobs.Clock, OnTurn: c.jobs.Turned, OnRecords: o.OnRecords, OnStoreCall: o.OnStoreCall,
	})
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	c.jobs.Host = c.host
	c.Client, err = client.NewWithDial(c.memberOptions(*m))
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	defer c.contact.SetLoading(false)
	if err := c.start(ctx, o); err != nil {
		_ = c.Client.Close() // it has no session yet
		c.contact.SetFailing(true)
		return nil, err
	}
	return c, nil
}

func (c *Copy) start(ctx context.Context, o Options) (err error) {
	if _, err := c.store.conn.acquire(ctx, o.Logger); err != nil {
		return err
	}
	c.store.conn.release()
	if o.Existing {
		if r := c.store.Do(ctx, &store.Call{Trail: &store.Trail{Limit: 1}}); r.Status != store.OK {
			return errors.New(r.Text)
		} else if r.Lead == nil {
			return stores.ErrNoRegistry
		}
	}
	c.running.Go(func() {
		if err := c.host.Run(c.life); err != nil {
			if err = errors.Unwrap(err); !store.SaysDamaged(err.Error()) {
				err = store.Unfitf("this release cannot use the registry: %v", err)
			}
			c.logger.Error("this process no longer takes part in elections", "error", err)
			c.end(err)
		}
	})
	if err := c.awaitReady(ctx, o.OnRaiseWait); err != nil {
		return err
	}
	c.store.started.Store(true)
	if c.front, err = c.newFront(o); err == nil && o.Health != nil {
		c.running.Go(c.watchWrites)
	}
	return err
}

func (c *Copy) status() (s replica.Status) {
	c.host.View(func(_ *registry.Registry, now replica.Status) { s = now })
	return s
}

func (c *Copy) awaitReady(ctx context.Context, onRaiseWait func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for changed, told := c.host.Changed(), false; !c.status().Ready; changed = c.host.Changed() {
		if s := c.status(); s.NotReadyCode == log.AwaitsRaise && !told {
			c.logger.Warn("waiting for copies of an earlier release to stop", "error", s.NotReadyReason)
			if told = true; onRaiseWait != nil {
				onRaiseWait(s.NotReadyReason)
			}
		}
		select {
		case <-changed:
		case err := <-c.store.unusable:
			return err
		case <-c.life.Done():
			return context.Cause(c.life)
		case <-ctx.Done():
			var reason string
			if s := c.status(); s.NotReadyCode == log.AwaitsRaise {
				reason = s.NotReadyReason
			} else if c.contact.Loading() {
				reason = "the store has answered, but this process is still loading the registry; allow it more time or CPU"
			} else if c.host.Stalled() == nil { // until its first iteration, the loop counts the wait for a connection as a stall
				reason = c.status().NotReadyReason
			}
			return fmt.Errorf("%s: %w", cmp.Or(c.store.trouble(), reason, "the store did not answer in time"), ctx.Err())
		}
	}
	return nil
}

// stop leaves the store tidy, because no other copy may run for a long time.
func (c *Copy) stop() error {
	if c.front != nil {
		c.front.close()
		ctx, cancel := context.WithTimeout(c.life, tidyWithin)
		defer cancel()
		for busy := c.status().Busy; busy; {
			busy = backoff.Sleep(ctx, 2*time.Millisecond) && c.status().Busy
		}
	}
	c.end(nil)
	c.running.Wait()
	return c.store.conn.close()
}

// noDisk is the disk of a copy, which keeps nothing.
type noDisk struct{}

func (noDisk) Persist(log.Batch) error        { return nil }
func (noDisk) Prepare(*raftpb.Snapshot) error { return nil }
