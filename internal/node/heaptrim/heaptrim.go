// Package heaptrim returns unused memory to the operating system while a process is quiet.
//
// Go lets the heap grow to twice its live size, which keeps a burst of elections cheap. A node that allocates little
// gains nothing from that room, but would keep it for good.
package heaptrim

import (
	"context"
	"os"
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

// Run trims the heap until ctx ends. It does nothing if the operator has set GOGC.
func Run(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	t := trimmer{read: readHeap, trim: debug.FreeOSMemory}
	for ticks := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			t.step()
		}
	}
}

// heap holds sizes in bytes.
type heap struct {
	allocated uint64 // since the process started
	held      uint64 // not returned to the operating system
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heap{allocated: s[0].Value.Uint64(), held: s[1].Value.Uint64() + s[2].Value.Uint64() + s[3].Value.Uint64()}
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
