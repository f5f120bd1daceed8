package heaptrim

import "time"

const (
	roomInterval = time.Second
	// A process is busy if it has allocated more than busyBytes in one of the last busySteps intervals. Those steps outlast the
	// pauses within a burst, because taking the room away starts a collection.
	busyBytes, busySteps = 4 << 20, 10
	// These are values of GOGC.
	usualPercent, busyPercent = 100, 400
	// The extra room ends at a heap of maxBusyHeap bytes, or at a limitShare-th of the memory limit. The rest of the limit is for
	// the memory outside the heap, and for other processes, such as the three nodes of leaderd dev.
	maxBusyHeap, limitShare = 256 << 20, 4
)

// room decides how far the heap may grow before the next collection.
type room struct {
	read       func() heap
	limit      func() uint64 // bytes that the process may use
	setPercent func(int)

	allocated uint64 // at the previous step
	stepsLeft int    // until the process is no longer busy
	ceiling   uint64 // for the extra room; 0 unless the process is busy
	percent   int
}

func newRoom(read func() heap, limit func() uint64, setPercent func(int)) *room {
	return &room{read: read, limit: limit, setPercent: setPercent, allocated: read().allocated, percent: usualPercent}
}

// step notes whether the process is busy.
func (r *room) step() {
	allocated := r.read().allocated
	if allocated-r.allocated > busyBytes {
		r.stepsLeft, r.ceiling = busySteps, min(maxBusyHeap, r.limit()/limitShare) // a limit can change while the process runs
	} else if r.stepsLeft = max(r.stepsLeft-1, 0); r.stepsLeft == 0 {
		r.ceiling = 0
	}
	r.allocated = allocated
	r.fit()
}

// fit sets GOGC. It must follow every collection, because the runtime applies that percentage to the new live size.
func (r *room) fit() {
	percent := usualPercent
	if r.ceiling > 0 {
		percent = min(max(int(100*r.ceiling/max(r.read().live, 1<<20))-100, usualPercent), busyPercent)
	}
	if percent != r.percent { // setting it stops the world
		r.percent = percent
		r.setPercent(percent)
	}
}
