// Package route takes calls to whoever leads a scope.
//
// The leader publishes client.Options.Address. A caller keeps a Table of who leads, and calls through
// it by HTTP or gRPC. Each call names the scope and the fence that it is meant for. The Gate in front of the
// leader's handlers refuses it, with nothing done, unless the process serves that very leadership; the
// caller then sends it again. docs/routing.md has a whole program.
package route

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// probeEvery is how often a table checks the node that it follows, which may vanish together with a leader.
const probeEvery = time.Second

// Leader is a leadership as others see it, with its Address and FenceToken.
type Leader = wire.Token

// Table knows who leads some scopes. It may lag behind the registry; while no node answers it stays as it
// is. It is safe for concurrent use.
type Table struct {
	pattern string
	life    context.Context

	mu      sync.Mutex
	rows    map[string]*row // by scope; only those with a leader
	cursor  core.Cursor
	trouble error         // why no node serves the table; nil: one does
	changed chan struct{} // closed at the next change
}

// row is one leadership.
type row struct {
	Leader
	live   context.Context // ends when no answer is expected from its leader any more
	depose context.CancelFunc
}

func newRow(l Leader) *row {
	r := &row{Leader: l}
	r.live, r.depose = context.WithCancel(context.Background())
	return r
}

// Follow returns a table of one scope, or of all that a pattern like billing/* matches. It takes one stream
// of events, until ctx ends or c is closed. If the pattern is malformed, every call says so.
func Follow(ctx context.Context, c *client.Client, pattern string) *Table {
	life, end := context.WithCancelCause(ctx)
	t := &Table{pattern: pattern, life: life, rows: map[string]*row{}, changed: make(chan struct{}), trouble: errors.New("no node has answered yet")}
	if err := core.CheckScopePattern(pattern); err != nil {
		end(err)
		return t
	}
	go func() {
		defer end(client.ErrClosed)
		for t.follow(c) != nil { // the scope may be declared later, a credential renewed
			select {
			case <-life.Done():
			case <-time.After(probeEvery):
			}
		}
	}()
	return t
}

// follow applies events until the table or its client ends, or every node refuses it.
func (t *Table) follow(c *client.Client) error {
	watch := client.Watch{Scope: t.pattern, Probe: probeEvery, OnNode: func(_ string, ended error) { t.change(func() { t.trouble = ended }) }}
	snapshot := map[string]*row{}
	for e, err := range c.Events(t.life, watch) {
		switch {
		case err != nil:
			return err
		case e.Kind == core.EventSnapshot.String():
			snapshot[e.Scope] = newRow(*e.Token)
		case e.Kind == core.EventObserved.String():
			if e.Reason == core.ReasonSnapshotEnd {
				t.change(func() { t.replace(snapshot, e) })
			}
			snapshot = map[string]*row{}
		default:
			t.change(func() { t.apply(e) })
		}
	}
	return nil
}

func (t *Table) change(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
	close(t.changed)
	t.changed = make(chan struct{})
}

// replace takes a whole snapshot. How the leaderships ended that it lacks is unknown.
func (t *Table) replace(snapshot map[string]*row, end client.Event) {
	for scope, old := range t.rows {
		if now := snapshot[scope]; now != nil && now.FenceToken == old.FenceToken {
			snapshot[scope] = old
		} else {
			old.depose()
		}
	}
	t.rows, t.cursor = snapshot, core.Cursor{Revision: end.Revision, Ordinal: end.Ordinal}
}

func (t *Table) apply(e client.Event) {
	t.cursor = core.Cursor{Revision: e.Revision, Ordinal: e.Ordinal}
	switch old := t.rows[e.Scope]; {
	case e.Kind == core.EventElected.String():
		t.rows[e.Scope] = newRow(*e.Token)
	case old == nil:
	case e.Kind == core.EventExpired.String():
		old.depose()
		delete(t.rows, e.Scope)
	case e.Kind == core.EventSteppedDown.String(), e.Kind == core.EventLost.String():
		time.AfterFunc(linger, old.depose) // its last answers may be on their way
		delete(t.rows, e.Scope)
	}
}

// Leaders returns all leaders by scope, as they were at one place in the log. The cursor is zero until a node
// has answered.
func (t *Table) Leaders() (map[string]Leader, core.Cursor) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]Leader, len(t.rows))
	for scope, r := range t.rows {
		all[scope] = r.Leader
	}
	return all, t.cursor
}

// Leader returns who leads a scope. While nobody does it waits, as a call would.
func (t *Table) Leader(ctx context.Context, scope string) (l Leader, err error) {
	err = t.call(ctx, scope, func(r *row) (bool, error) {
		l = r.Leader
		return false, nil
	})
	return l, err
}

// look returns the leadership of a scope or why none is known, and a channel that is closed at the next change.
func (t *Table) look(scope string) (*row, <-chan struct{}, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch r := t.rows[scope]; {
	case r != nil:
		return r, t.changed, nil
	case t.trouble != nil:
		return nil, t.changed, fmt.Errorf("its leader is not known: %v", t.trouble) //nolint:errorlint // a node's status is not that of the call
	}
	return nil, t.changed, errors.New("nobody leads it")
}
