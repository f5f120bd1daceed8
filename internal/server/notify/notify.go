// Package notify wakes only the streams and long polls that a change of the registry concerns. One goroutine examines each
// change for all of them, outside the node's loop, and runs only while any of them waits.
package notify

import (
	"math"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Source is a node's copy of the registry.
type Source interface {
	View(f func(g *registry.Registry, s replica.Status))
	Changed() <-chan struct{}
}

// Hub follows one source. It is safe for concurrent use.
type Hub struct {
	source Source

	mu         sync.Mutex // may be taken during a call of View
	topics     map[string]*Topic
	conditions map[chan struct{}]Condition
	stop       chan struct{} // of the goroutine; nil while none runs
}

// New returns a hub for a source.
func New(source Source) *Hub {
	return &Hub{source: source, topics: map[string]*Topic{}, conditions: map[chan struct{}]Condition{}}
}

// Topic is shared by all watchers of one pattern.
type Topic struct {
	hub      *Hub
	pattern  string
	watchers int
	next     *Signal // nil until a watcher asks for it
}

// Signal announces the next record that matches a pattern.
type Signal struct {
	// C is closed when there may be such a record.
	C chan struct{}
	// Quiet is valid once C is closed. No record has matched between the call of [Topic.Next] and this cursor, so a watcher that
	// had read everything can skip to it. It must do so, because the history may have dropped the records in between.
	Quiet core.Cursor
}

// Fired reports whether C is closed.
func (s *Signal) Fired() bool {
	select {
	case <-s.C:
		return true
	default:
		return false
	}
}

// Watch returns the topic of a valid pattern, or of all records if it is empty. The caller must close it once.
func (h *Hub) Watch(pattern string) *Topic {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[pattern]
	if t == nil {
		t = &Topic{hub: h, pattern: pattern}
		h.topics[pattern] = t
	}
	t.watchers++
	h.startOrStop()
	return t
}

// Next returns the signal of the next matching record. Call it before you read the registry.
func (t *Topic) Next() *Signal {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	if t.next == nil {
		t.next = &Signal{C: make(chan struct{})}
	}
	return t.next
}

// Close ends one call of [Hub.Watch].
func (t *Topic) Close() {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	if t.watchers--; t.watchers == 0 {
		delete(t.hub.topics, t.pattern)
	}
	t.hub.startOrStop()
}

func (t *Topic) fire(quiet core.Cursor) {
	if t != nil && t.next != nil {
		t.next.Quiet = quiet
		close(t.next.C)
		t.next = nil
	}
}

// Condition examines the registry after a change. It must be quick, because the node's loop may wait for it.
type Condition = func(g *registry.Registry, s replica.Status) bool

// When returns a channel that is closed once a condition holds. It is for changes that have no record. The caller must call
// stop, after which the condition is not evaluated again.
func (h *Hub) When(holds Condition) (_ <-chan struct{}, stop func()) {
	met := make(chan struct{})
	h.source.View(func(g *registry.Registry, s replica.Status) {
		if holds(g, s) {
			close(met)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.conditions[met] = holds
		h.startOrStop()
	})
	return met, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.conditions, met)
		h.startOrStop()
	}
}

func (h *Hub) startOrStop() {
	switch needed := len(h.topics)+len(h.conditions) > 0; {
	case needed && h.stop == nil:
		h.stop = make(chan struct{})
		go h.follow(h.stop)
	case !needed && h.stop != nil:
		close(h.stop)
		h.stop = nil
	}
}

func (h *Hub) follow(stop <-chan struct{}) {
	seen := core.Cursor{Revision: math.MaxUint64} // the first watchers may have missed anything
	for {
		changed, before := h.source.Changed(), seen
		var records []*core.Record
		var complete bool
		h.source.View(func(g *registry.Registry, s replica.Status) {
			records, complete = g.History().After(before, math.MaxInt)
			records, seen = slices.Clone(records), g.EndCursor()
			h.evaluate(g, s)
		})
		h.announce(before, records, complete && before.Compare(seen) <= 0)
		select {
		case <-changed:
		case <-stop:
			return
		}
	}
}

func (h *Hub) evaluate(g *registry.Registry, s replica.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for met, holds := range h.conditions {
		if holds(g, s) {
			close(met)
			delete(h.conditions, met)
		}
	}
}

// announce fires the topics that match the records after a cursor. If some records are unknown, it fires all topics.
func (h *Hub) announce(after core.Cursor, records []*core.Record, complete bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !complete {
		for _, t := range h.topics {
			t.fire(core.Cursor{})
		}
		return
	}
	for _, r := range records {
		h.topics[""].fire(after)
		h.topics[r.Scope].fire(after)
		for i := range len(r.Scope) {
			if r.Scope[i] == '/' {
				h.topics[r.Scope[:i+1]+"*"].fire(after)
			}
		}
		after = core.CursorOf(r)
	}
}
