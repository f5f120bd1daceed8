// Package runqueue decides when the callers of jobs in direct mode take their runs, and with which lease. Each copy has one
// [Queue] for the callers of its process.
//
// A caller takes a run in one entry of the log (plan.go), or only watches (call.go). A waiter has no session, so its death
// cannot leave a lease behind. Tickets order the waiters where that matters (ticket.go).
package runqueue

import (
	"crypto/rand"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/base/wallclock"
)

const (
	// keepPlace is how long a call is remembered without a request.
	keepPlace = 2 * time.Second
	// A call needs prompt news for alertFor after it has arrived. The first alertPlaces in line also need it for that long
	// after each election, so that short runs follow each other quickly.
	alertFor, alertPlaces = 2 * time.Second, 4
	// maxCalls limits the calls that wait in one process.
	maxCalls = core.MaxPending
)

// Queue is safe for concurrent use. Its methods never wait for the replica, so they may be called with a view of the registry.
type Queue struct {
	name         string // of this copy's hint
	clock        any    // see [wallclock.Now]
	wake, replan func()

	// Only Publish uses these.
	published   []ticket
	publishedAt time.Time

	mu           sync.Mutex
	scopes       map[string][]*call
	calls        int
	sheets       map[string]*sheet
	abandoned    []string
	readAt       time.Time // when the sheets were read
	readRevision uint64
	changed      chan struct{}
}

// New returns an empty queue. It calls wake when [Queue.Publish] or [Queue.Demand] may have news, and replan when
// [Queue.Plan] may. Neither must block.
func New(clock any, wake, replan func()) *Queue {
	return &Queue{name: ticketsPrefix + rand.Text(), clock: clock, wake: wake, replan: replan, scopes: map[string][]*call{}, changed: make(chan struct{})}
}

func (q *Queue) wall() int64 { return wallclock.Now(q.clock).UnixNano() }

// Visit is a request in progress.
type Visit struct {
	// Decided is closed when a take has been appended, or cannot be as far as this copy knows.
	Decided <-chan struct{}

	q *Queue
	c *call
}

// Enter begins a request, which takes or watches. The caller must call [Visit.Leave] unless that fails.
func (q *Queue) Enter(r *Request, takes bool) (*Visit, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.wake()
	calls := q.scopes[r.scope()]
	i := slices.IndexFunc(calls, func(c *call) bool { return c.Call == r.Call })
	if i < 0 {
		if q.calls >= maxCalls {
			return nil, core.Refuse(core.CodeOverloaded, "%d jobs are waiting in this process; nothing was done, retry later", maxCalls)
		}
		t := ticket{Scope: r.scope(), SinceNs: q.wall(), ID: mathrand.Uint32(), Member: r.Open.GetOpenSession().MemberId}
		i, calls = len(calls), append(calls, &call{Request: r, arrived: time.Now(), ticket: t})
		q.scopes[r.scope()], q.calls = calls, q.calls+1
	}
	c := calls[i]
	if c.Begin.RequestId != r.Begin.RequestId {
		c.work, c.plannedAt = nil, 0
	}
	c.Request, c.active = r, c.active+1
	if takes && c.decided == nil {
		c.decided = make(chan struct{})
		q.replan()
	}
	return &Visit{c.decided, q, c}, nil
}

// Outlook says what the caller should do now. changed is closed after the next plan.
func (v *Visit) Outlook(g *registry.Registry) (o Outlook, changed <-chan struct{}) {
	q, c := v.q, v.c
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.wake()
	return q.outlook(c, g, q.wall()), q.changed
}

// Leave ends the request. Unless the call is over, it keeps its place for a moment.
func (v *Visit) Leave(over bool) {
	q, c := v.q, v.c
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.wake()
	if c.active--; c.active > 0 {
		return
	}
	if c.decided, c.idleAt = nil, time.Now(); over {
		q.remove(c.scope(), func(other *call) bool { return other == c })
	}
}

// remove forgets some calls of a scope. mu is held.
func (q *Queue) remove(scope string, gone func(*call) bool) {
	before := q.scopes[scope]
	after := slices.DeleteFunc(before, gone)
	if q.scopes[scope], q.calls = after, q.calls+len(after)-len(before); len(after) == 0 {
		delete(q.scopes, scope)
	}
}

// Clear forgets all calls, so that the next [Queue.Publish] deletes their tickets.
func (q *Queue) Clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.scopes)
	q.calls = 0
}

// Demand is what the calls of a queue need from the store.
type Demand struct {
	// Waiting is true if there are calls, and Queued if some have tickets.
	Waiting, Queued bool
	// Prompt is true if a call needs the store's notifications. Otherwise polling will do.
	Prompt bool
}

// Demand forgets the calls that have not come back, and describes the others.
func (q *Queue) Demand() (d Demand) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for scope := range q.scopes {
		q.remove(scope, func(c *call) bool { return c.active == 0 && time.Since(c.idleAt) >= keepPlace })
		for _, c := range q.scopes[scope] {
			d.Waiting, d.Queued = true, d.Queued || c.queued
			d.Prompt = d.Prompt || c.decided != nil || time.Since(c.arrived) < alertFor || c.queued && c.ahead < alertPlaces && time.Since(c.movedAt) < alertFor
		}
	}
	return d
}
