// Package bulk schedules the work of a node that grows with its registry or its readers: lists, snapshots and fan-out.
//
// Go runs all goroutines that are ready in turn, so sixty lists would put sixty time slices before each step of a renewal.
// Bulk work therefore needs a seat, and waits for one without using the CPU. Renewals and commands never ask for a seat.
//
// Each [Class] of work has its own seats, so that a long list delays neither a new route nor an operator. A free seat goes
// to the caller that has held one for the shortest time. That time is measured, so the queue needs no estimate of a cost.
// A seat covers reading and encoding, and must be released before anything that can block, such as a write to the caller.
package bulk

import (
	"cmp"
	"container/heap"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Class is a kind of bulk work.
type Class int

// These are the values of [Class].
const (
	Lists   Class = iota // lists, and the snapshots of routers
	Events               // event streams with their snapshots
	Routes               // the changes that routers get
	Status               // the status that operators read
	classes              // their number
)

// String returns the name of the class in metrics.
func (c Class) String() string { return [classes]string{"lists", "events", "routes", "status"}[c] }

const (
	// maxWaiting limits the waiting calls of one class. Streams have their own limit, and each waits at most once.
	maxWaiting = 4096
	// newFlows is how many callers a class remembers before it forgets the idle ones.
	newFlows = 4096
	// quantum is how long a class works before other goroutines run. Otherwise short turns would never find the seat taken
	// on a single CPU, and nothing would wait here.
	quantum = time.Millisecond
	// On a single CPU, half of the CPUs means half of the time: lists and events that have had a backlog for at least minShift
	// then pause for as long, up to maxPause. Go reads the network promptly only while a CPU is idle.
	minShift, maxPause = 5 * time.Millisecond, 100 * time.Millisecond
	// leastCost is what a turn costs if the clock has not moved.
	leastCost = time.Microsecond
)

// Queue holds the seats of one node. It is safe for concurrent use.
type Queue struct {
	mu      sync.Mutex
	lanes   [classes]lane
	tickets uint64
	usage   usage
}

// lane holds the seats of one class.
type lane struct {
	free    int
	flows   map[string]*flow // by caller; an idle one is kept for a while, so that its next call does not start afresh
	next    flowHeap         // those that wait
	waiting int
	kept    int           // flows after forgetIdle
	clock   time.Duration // the highest time with which a flow has got a seat; a new flow starts here
	yielded time.Time
	pauses  bool      // it may work only half of the time
	shift   time.Time // when it was last idle
	busy    time.Duration
	dropped uint64
}

// flow is the work of one caller in one lane.
type flow struct {
	caller  string
	used    time.Duration
	waiting []*turn // sorted by ticket
	seated  int
	index   int // in lane.next, while it waits
}

// turn is one request for a seat.
type turn struct {
	lane   *lane
	flow   *flow
	ticket uint64
	seated chan struct{} // closed when it has a seat; nil if it did not have to wait
	began  time.Time
}

// New returns a queue for a process with that many CPUs. Lists and events may each use half of them.
func New(cpus int) *Queue {
	q, half := &Queue{}, max(1, cpus/2)
	for class, seats := range [classes]int{Lists: half, Events: half, Routes: 1, Status: 1} {
		q.lanes[class] = lane{free: seats, flows: map[string]*flow{}}
	}
	q.lanes[Lists].pauses, q.lanes[Events].pauses = cpus == 1, cpus == 1
	return q
}

// join asks for a seat. The ticket of a cancelled turn keeps its place in line, and 0 takes the last place. If refusable is true,
// join returns nil when the caller has as many places in line as are left, so that there is always room for others.
func (q *Queue) join(class Class, caller string, ticket uint64, refusable bool) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := &q.lanes[class]
	f := l.flows[caller]
	if f == nil {
		l.forgetIdle()
		f = &flow{caller: caller}
	}
	if refusable && len(f.waiting) >= maxWaiting-l.waiting {
		l.dropped++
		return nil
	}
	q.tickets++
	t := &turn{lane: l, flow: f, ticket: cmp.Or(ticket, q.tickets)}
	l.flows[caller], f.used = f, max(f.used, l.clock)
	if l.free > 0 {
		if l.seat(f); l.pauses {
			l.shift = time.Now()
		}
		return t
	}
	t.seated = make(chan struct{})
	at, _ := f.find(t)
	l.waiting++
	if f.waiting = slices.Insert(f.waiting, at, t); len(f.waiting) == 1 {
		heap.Push(&l.next, f)
	} else {
		heap.Fix(&l.next, f.index)
	}
	return t
}

// cancel ends a turn that has done no work, whether or not it has a seat by now.
func (q *Queue) cancel(t *turn, dropped bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if dropped {
		t.lane.dropped++
	}
	if at, waits := t.flow.find(t); waits {
		t.lane.dequeue(t.flow, at)
	} else {
		t.lane.vacate(t.flow, 0)
	}
}

// finish charges a turn to its caller, and passes the seat on.
func (q *Queue) finish(t *turn) {
	now, l := time.Now(), t.lane
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(l.yielded) >= quantum {
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
		l.yielded = time.Now()
	}
	cost := max(now.Sub(t.began), leastCost)
	l.busy += cost
	q.usage.add(now, t.flow.caller, cost)
	if !l.pauses || l.waiting == 0 || time.Since(l.shift) < minShift {
		l.vacate(t.flow, cost)
		return
	}
	time.AfterFunc(min(time.Since(l.shift), maxPause), func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		l.shift = time.Now()
		l.vacate(t.flow, cost)
	})
}

func (l *lane) seat(f *flow) {
	l.free--
	f.seated++
	l.clock = max(l.clock, f.used)
}

func (l *lane) vacate(f *flow, cost time.Duration) {
	l.free++
	f.seated--
	if f.used += cost; len(f.waiting) > 0 {
		heap.Fix(&l.next, f.index)
	}
	if len(l.next) > 0 {
		t := l.next[0].waiting[0]
		l.dequeue(t.flow, 0)
		l.seat(t.flow)
		close(t.seated)
	} else {
		l.clock = max(l.clock, f.used) // time that nobody else wanted does not count
	}
}

func (l *lane) dequeue(f *flow, at int) {
	l.waiting--
	if at == 0 {
		f.waiting = f.waiting[1:]
	} else {
		f.waiting = slices.Delete(f.waiting, at, at+1)
	}
	if len(f.waiting) == 0 {
		heap.Remove(&l.next, f.index)
	} else {
		heap.Fix(&l.next, f.index)
	}
}

func (l *lane) forgetIdle() {
	if len(l.flows) >= l.kept+newFlows {
		maps.DeleteFunc(l.flows, func(_ string, f *flow) bool { return f.seated == 0 && len(f.waiting) == 0 })
		l.kept = len(l.flows)
	}
}

func (f *flow) find(t *turn) (at int, waits bool) {
	return slices.BinarySearchFunc(f.waiting, t, func(a, b *turn) int { return cmp.Compare(a.ticket, b.ticket) })
}

// flowHeap implements [heap.Interface]. The flow that has used the least time comes first, and then the oldest turn.
type flowHeap []*flow

func (h flowHeap) Len() int { return len(h) }

func (h flowHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].used, h[j].used), cmp.Compare(h[i].waiting[0].ticket, h[j].waiting[0].ticket)) < 0
}

func (h flowHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *flowHeap) Push(x any) {
	f := x.(*flow)
	f.index, *h = len(*h), append(*h, f)
}

func (h *flowHeap) Pop() any {
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return nil
}
