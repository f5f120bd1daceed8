package alarm

import (
	"container/heap"
	"math"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// Waker calls a function at a time of [clock.Boottime], even if the machine is suspended meanwhile. Go's timers stand still then.
//
// All wakers of a process share one kernel timer. Where none counts suspensions, they share one poll of the clock. They work
// only [InRealTime].
type Waker struct {
	queue *queue
	ring  func()
	at    int64 // never if it is not set
	index int   // in queue.wakers
}

const never = math.MaxInt64

// NewWaker returns a waker that is not set. It calls ring at its time, or at most poll after a suspension if the clock has to
// be polled. ring must not block or call a waker.
func NewWaker(ring func(), poll time.Duration) *Waker { return machine.join(ring, poll) }

// InRealTime reports whether the caller runs outside the virtual time of [testing/synctest], which has no monotonic reading.
func InRealTime() bool {
	now := time.Now()
	return now != now.Round(0) //nolint:revive // Equal would ignore that reading
}

// At replaces the time.
func (w *Waker) At(boottime int64) {
	q := w.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	first := q.wakers[0].at
	w.at = boottime
	if heap.Fix(&q.wakers, w.index); q.wakers[0].at != first {
		q.arm()
	}
}

// Close releases the waker. No method may be called afterwards.
func (w *Waker) Close() {
	if unused := w.queue.leave(w); unused != nil {
		unused.Close() // without the lock, because it waits for a call of ring
	}
}

// queue serves wakers with one alarm, which exists while there are any.
type queue struct {
	now       func() int64
	sinceBoot func(ring func()) Alarm // returns nil if there is no such alarm

	mu     sync.Mutex
	wakers byTime
	alarm  Alarm
	poll   time.Duration // the shortest that a waker has asked for; 0: the alarm counts suspensions
}

var machine = &queue{now: clock.Boottime, sinceBoot: sinceBoot}

func (q *queue) join(ring func(), poll time.Duration) *Waker {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.wakers) == 0 {
		if q.alarm, q.poll = q.sinceBoot(q.ring), 0; q.alarm == nil {
			q.alarm, q.poll = newPortable(q.ring), poll
		}
	}
	w := &Waker{queue: q, ring: ring, at: never}
	heap.Push(&q.wakers, w)
	if poll < q.poll {
		q.poll = poll
		q.arm()
	}
	return w
}

// leave returns the alarm if w was the last waker, and otherwise nil.
func (q *queue) leave(w *Waker) (unused Alarm) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if heap.Remove(&q.wakers, w.index); len(q.wakers) > 0 {
		return nil
	}
	return q.alarm
}

func (q *queue) ring() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.wakers) == 0 {
		return
	}
	for now := q.now(); q.wakers[0].at <= now; heap.Fix(&q.wakers, 0) {
		q.wakers[0].ring()
		q.wakers[0].at = never
	}
	q.arm()
}

// arm sets the alarm for the first waker. mu is held.
func (q *queue) arm() {
	switch at := q.wakers[0].at; {
	case at == never: // an alarm that is still set rings once for nothing
	case q.poll == 0:
		q.alarm.Set(time.Duration(at))
	default:
		q.alarm.Set(min(time.Duration(at-q.now()), q.poll))
	}
}

// byTime is a heap of wakers, the earliest first.
type byTime []*Waker

func (h *byTime) Len() int           { return len(*h) }
func (h *byTime) Less(i, j int) bool { return (*h)[i].at < (*h)[j].at }

func (h *byTime) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

func (h *byTime) Push(x any) {
	w := x.(*Waker)
	w.index, *h = len(*h), append(*h, w)
}

func (h *byTime) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return w
}
