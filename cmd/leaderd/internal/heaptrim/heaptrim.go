// Package heaptrim fits the heap to a node's work: it collects less often while the process is busy, and returns unused memory to
// the operating system while it is quiet.
//
// Go lets the heap grow to twice its live size. In a burst of elections, that means a collection every few seconds, and each delays
// renewals on a node that is short of CPU time. A node that allocates little gains nothing from that room, but would keep it for good.
package heaptrim

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	interval = 3 * time.Second
	// A process that allocates more than quietBytes in an interval would soon need the memory again.
	quietBytes = 512 << 10
	// The heap must have grown by minGrowth bytes and by a growthShare-th since the last trim. That bounds the CPU time for
	// extra collections, whatever the size of the heap.
	minGrowth, growthShare = 2 << 20, 8
)

// Run manages the heap until ctx ends. It does nothing if the operator has set GOGC. The runtime itself keeps to GOMEMLIMIT.
func Run(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	t := trimmer{read: readHeap, trim: debug.FreeOSMemory}
	r := newRoom(readHeap, func() uint64 { return memoryLimit("/") }, func(percent int) { debug.SetGCPercent(percent) })
	defer debug.SetGCPercent(usualPercent)
	collected := afterCollection()
	for trims, steps := time.Tick(interval), time.Tick(roomInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-trims:
			t.step()
		case <-steps:
			r.step()
		case <-collected:
			collected = afterCollection()
			r.fit()
		}
	}
}

// afterCollection returns a channel that is closed after the next garbage collection.
func afterCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, done) // an object without a pointer could share its block
	return done
}

// heap holds sizes in bytes.
type heap struct {
	allocated uint64 // since the process started
	held      uint64 // not returned to the operating system
	live      uint64 // at the latest collection, with the stacks and globals that it scanned
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(s)
	sum := func(samples []metrics.Sample) (bytes uint64) {
		for _, sample := range samples {
			bytes += sample.Value.Uint64()
		}
		return bytes
	}
	return heap{allocated: sum(s[:1]), held: sum(s[1:4]), live: sum(s[4:])}
}

type trimmer struct {
	read func() heap
	trim func()

	allocated uint64 // at the previous step
	least     uint64 // the smallest heap since the last trim
}

func (t *trimmer) step() {
	now := t.read()
	quiet := now.allocated-t.allocated <= quietBytes
	t.allocated, t.least = now.allocated, min(t.least, now.held)
	if quiet && now.held-t.least >= max(minGrowth, t.least/growthShare) {
		t.trim()
		t.least = t.read().held
	}
}
