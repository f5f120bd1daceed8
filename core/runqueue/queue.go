// Package runqueue is not for use outside this module. It decides when the callers of jobs and locks take their scopes, and says
// what they wait for. In direct mode, each copy has one [Queue] for the callers of its process.
//
// A caller takes a run in one entry of the log (plan.go), or only watches (call.go). A waiter has no session, so its death
// cannot leave a lease behind. Tickets order the waiters where that matters (ticket.go).
package runqueue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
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

// Moment is a reading of a copy's two clocks.
type Moment struct {
	Now    core.Time
	WallNs int64
}

// Queue is the planner of a replica in direct mode. It is not safe for concurrent use, also not beside that replica's steps.
type Queue struct {
	name string // of this copy's hint
	rng  *rand.Rand

	scopes map[string][]*Call
	calls  int

	// From the replica.
	now            core.Time
	lapsing        []core.SessionID
	fetches, plans uint64

	// See ticket.go.
	sheets                []*sheet
	abandoned             []string
	readAt                core.Time // when the sheets were read
	readRevision          uint64
	published, publishing publication
}

// New returns an empty queue. Each copy needs its own seed.
func New(seed uint64) *Queue {
	return &Queue{name: fmt.Sprintf("%s%016x", ticketsPrefix, seed), rng: rand.New(rand.NewPCG(seed, 0)), scopes: map[string][]*Call{}}
}

// Enter begins a request, which takes or watches. Unless that fails, the caller must call [Queue.Leave]. For a take, it must also
// have the replica plan again.
func (q *Queue) Enter(at Moment, r *Request, takes bool) (*Call, error) {
	calls := q.scopes[r.Scope()]
	i := slices.IndexFunc(calls, func(c *Call) bool { return c.r.Call == r.Call })
	if i < 0 {
		if q.calls >= maxCalls {
			return nil, core.Refuse(core.CodeOverloaded, "%d jobs are waiting in this process; nothing was done, retry later", maxCalls)
		}
		t := ticket{Scope: r.Scope(), SinceNs: at.WallNs, ID: q.rng.Uint32(), Member: r.Open.GetOpenSession().MemberId}
		i, calls = len(calls), append(calls, &Call{arrived: at.Now, movedAt: at.Now, ticket: t})
		q.scopes[r.Scope()], q.calls = calls, q.calls+1
	}
	c := calls[i]
	if id := derivedID(r.ID()); id != c.takeID {
		c.takeID, c.work, c.plannedAt = id, nil, 0
	}
	c.r, c.openID, c.active = r, derivedID(r.Open.RequestId), c.active+1
	if takes && !c.pending {
		c.pending, c.afterFetch = true, q.fetches
	}
	return c, nil
}

// Leave ends a request. Unless the call is over, it keeps its place for a moment.
func (q *Queue) Leave(now core.Time, c *Call, over bool) {
	if c.active--; c.active > 0 {
		return
	}
	if c.pending, c.idleAt = false, now; over {
		q.remove(c.r.Scope(), func(other *Call) bool { return other == c })
	}
}

// remove forgets some calls of a scope.
func (q *Queue) remove(scope string, gone func(*Call) bool) {
	before := q.scopes[scope]
	after := slices.DeleteFunc(before, gone)
	if q.scopes[scope], q.calls = after, q.calls+len(after)-len(before); len(after) == 0 {
		delete(q.scopes, scope)
	}
}

// Clear forgets all calls, so that the next [Queue.Publication] deletes their tickets.
func (q *Queue) Clear() {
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
func (q *Queue) Demand(now core.Time) (d Demand) {
	for _, scope := range core.SortedKeys(q.scopes) {
		q.remove(scope, func(c *Call) bool { return c.active == 0 && now.Sub(c.idleAt) >= keepPlace })
		for _, c := range q.scopes[scope] {
			d.Waiting, d.Queued = true, d.Queued || c.queued
			d.Prompt = d.Prompt || c.pending || now.Sub(c.arrived) < alertFor || c.queued && c.ahead < alertPlaces && now.Sub(c.movedAt) < alertFor
		}
	}
	return d
}
