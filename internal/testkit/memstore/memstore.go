// Package memstore is a store in memory that the copies of a test share in virtual time. It can be away, restart, refuse or lose
// writes, and come back empty. It also serves users' tests, as the packages' memory:// and as leadershiptest.Memory.
package memstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// Reach says what happens to requests and replies.
type Reach int

// The values of [Reach].
const (
	Up       Reach = iota
	Refusing       // they fail at once
	Silent         // they wait
)

// Store is the server. It is safe for concurrent use.
type Store struct {
	notifies bool

	mu        sync.Mutex
	cells     *store.Memory
	starts    int
	ahead     time.Duration // of the server's wall clock
	startedNs int64         // by that clock
	open      int           // links
	reach     Reach
	readOnly  bool
	changed   chan struct{} // closed when a reach changes
	watchers  map[chan struct{}]*Link
}

// New returns an empty store. Without notifications, it is like a database behind a pooler.
func New(notifies bool) *Store {
	s := &Store{notifies: notifies, changed: make(chan struct{}), watchers: map[chan struct{}]*Link{}}
	s.Restart(&store.Memory{})
	return s
}

// Backup returns a copy of the data.
func (s *Store) Backup() *store.Memory {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cells.Clone()
}

// Restart gives the server a new identity, and is a restart of its process if data is nil. Otherwise it is a failover to
// a standby that has been running all along, and holds data.
func (s *Store) Restart(data *store.Memory) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startedNs = s.nowNs()
	if data != nil {
		s.cells, s.startedNs = data, 0
	}
	s.starts++
	s.cells.Identity = fmt.Sprint("server-", s.starts)
}

// StepClock moves the server's wall clock forward, or back if by is negative. The steps add up, and outlast restarts.
func (s *Store) StepClock(by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += by
}

func (s *Store) nowNs() int64 { return time.Now().Add(s.ahead).UnixNano() }

func (s *Store) look(r store.Range) (store.Sight, error) {
	s.cells.Clock = store.Clock{NowNs: s.nowNs(), StartedNs: s.startedNs}
	return s.cells.Look(r)
}

// Set changes the reach of the store for all links.
func (s *Store) Set(r Reach) { s.set(&s.reach, r) }

// RefuseWrites makes the store answer only reads, or ends that.
func (s *Store) RefuseWrites(refuse bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readOnly = refuse
}

func (s *Store) set(reach *Reach, to Reach) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*reach = to
	close(s.changed)
	s.changed = make(chan struct{})
}

// Link is the connection of one process, and its driver.
type Link struct {
	store     *Store
	roundTrip time.Duration
	reach     Reach // guarded by the store's mu
}

// Link returns a connection on which each call takes roundTrip.
func (s *Store) Link(roundTrip time.Duration) *Link { return &Link{store: s, roundTrip: roundTrip} }

// Set changes the reach of this link alone.
func (l *Link) Set(r Reach) { l.store.set(&l.reach, r) }

// Open opens the log of a registry in direct mode.
func (l *Link) Open(ctx context.Context, _ *slog.Logger) (*stores.Log, error) {
	l.store.connect(1)
	return stores.Open(ctx, l, store.DirectCluster)
}

// travel carries one message, and calls arrive with the store locked.
func (l *Link) travel(ctx context.Context, arrive func()) error {
	s := l.store
	for live := backoff.Sleep(ctx, l.roundTrip/2); live; live = ctx.Err() == nil {
		s.mu.Lock()
		reach, changed := max(s.reach, l.reach), s.changed
		if reach == Up {
			arrive()
		}
		s.mu.Unlock()
		switch reach {
		case Up:
			return nil
		case Refusing:
			return errors.New("connection refused")
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (l *Link) call(ctx context.Context, serve func()) error {
	if err := l.travel(ctx, serve); err != nil {
		return err
	}
	return l.travel(ctx, func() {})
}

// Look is part of [stores.Cells].
func (l *Link) Look(ctx context.Context, r store.Range) (sight store.Sight, err error) {
	if lost := l.call(ctx, func() { sight, err = l.store.look(r) }); lost != nil {
		return store.Sight{}, lost
	}
	return sight, err
}

// Change is part of [stores.Cells].
func (l *Link) Change(ctx context.Context, c *store.Change) (version uint64, err error) {
	lost := l.call(ctx, func() {
		if l.store.readOnly {
			err = errors.New("the store is read-only")
		} else if version, err = l.store.cells.Change(c); version > 0 && c.Notify && l.store.notifies {
			l.store.notify(l)
		}
	})
	if lost != nil {
		return 0, lost
	}
	return version, err
}

func (s *Store) notify(writer *Link) {
	for w, link := range s.watchers {
		if link == writer {
			continue
		}
		select {
		case w <- struct{}{}:
		default:
		}
	}
}

// Watch calls changed for the store's notifications until ctx ends.
func (l *Link) Watch(ctx context.Context, changed func()) {
	s, notified := l.store, make(chan struct{}, 1)
	s.mu.Lock()
	s.watchers[notified] = l
	s.mu.Unlock()
	for ctx.Err() == nil {
		select {
		case <-notified:
			if l.travel(ctx, func() {}) == nil {
				changed()
			}
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.watchers, notified)
}

// Close is part of [stores.Cells]. The link can be opened again.
func (l *Link) Close() error {
	l.store.connect(-1)
	return nil
}

func (s *Store) connect(links int) (open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += links
	return s.open
}

// Connections returns how many links are open.
func (s *Store) Connections() int { return s.connect(0) }
