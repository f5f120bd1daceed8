package heaptrim

import (
	"runtime"
	"testing"
)

func TestOnlyAQuietHeapThatHasGrownIsTrimmed(t *testing.T) {
	const live = 80 << 20
	var h heap
	trims := 0
	tr := trimmer{read: func() heap { return h }, trim: func() { h.held = live; trims++ }}
	for _, phase := range []struct {
		name         string
		bytes        uint64 // allocated per step
		steps, trims int
	}{
		{"a burst", live, 2, 0},
		{"the first quiet step", 0, 1, 1},
		{"idle", 0, 100, 0},
		{"slow growth", quietBytes, 2 * live / growthShare / quietBytes, 2},
		{"steady work", 2 * quietBytes, 100, 0},
	} {
		trims = 0
		for range phase.steps {
			h.allocated, h.held = h.allocated+phase.bytes, h.held+phase.bytes
			tr.step()
		}
		if trims != phase.trims {
			t.Errorf("%s: got %d trims, want %d", phase.name, trims, phase.trims)
		}
	}
}

func TestTheRuntimeHasTheMetrics(t *testing.T) {
	runtime.GC()
	if h := readHeap(); h.allocated == 0 || h.held == 0 || h.live == 0 {
		t.Errorf("got %+v", h)
	}
}

func TestGOGCTurnsTrimmingOff(t *testing.T) {
	t.Setenv("GOGC", "100")
	Run(t.Context()) // it would not return otherwise
}
