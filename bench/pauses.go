package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// notablePause is half of the shortest lease that a row expects to keep.
const notablePause = shortTTL / 2

// watchPauses remarks on a row if the machine stops this process or stalls the disk. Both can cost a lease without any fault.
func (b *bench) watchPauses() {
	file := value(os.Create(filepath.Join(b.dir, "pauses")))
	b.cleanup = append(b.cleanup, func() { must(file.Close()) })
	b.watch("this process was paused", func() {})
	b.watch("a disk sync stalled", func() {
		value(file.WriteAt([]byte{1}, 0))
		must(file.Sync())
	})
}

// watch repeats a probe until the next cleanup, and then reports its delays.
func (b *bench) watch(what string, probe func()) {
	const interval = 25 * time.Millisecond
	var count int
	var longest time.Duration
	stop := make(chan struct{})
	go func() {
		for {
			began := time.Now()
			select {
			case <-stop:
				return
			case <-time.After(interval):
			}
			probe()
			if late := time.Since(began) - interval; late > notablePause {
				count, longest = count+1, max(longest, late)
			}
		}
	}()
	b.cleanup = append(b.cleanup, func() {
		if stop <- struct{}{}; count > 0 {
			b.report.remark(b.report.row, fmt.Sprintf("%s %d times for over %v, at most for %.0f ms", what, count, notablePause, ms(longest)))
		}
	})
}
