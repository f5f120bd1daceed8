package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// notablePause is half of the shortest lease that a row expects to keep.
const notablePause = shortTTL / 2

// The probes of the machine.
const (
	processPaused = "this process was paused"
	diskStalled   = "a disk sync stalled"
)

// machineLog keeps the result of every probe, to explain lost leases.
type machineLog struct {
	mu     sync.Mutex
	probes []probed
}

type probed struct {
	what  string
	ended time.Time
	late  time.Duration
	stat  string // the first line of /proc/stat
}

func (m *machineLog) add(what string, late time.Duration) {
	stat, _, _ := bytes.Cut(value(os.ReadFile("/proc/stat")), []byte("\n"))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probes = append(m.probes, probed{what, time.Now(), late, string(stat)})
}

// between describes the probes that overlap a period.
func (m *machineLog) between(from, to time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var first, last string
	longest := map[string]time.Duration{}
	for _, p := range m.probes {
		if p.ended.After(from) && p.ended.Add(-p.late).Before(to) {
			first, last, longest[p.what] = cmp.Or(first, p.stat), p.stat, max(longest[p.what], p.late)
		}
	}
	if first == "" {
		return "no probe of the machine finished"
	}
	return fmt.Sprintf("the CPUs were %.0f%% busy, %s for %.0f ms, and %s for %.0f ms",
		100*busyBetween(first, last), processPaused, ms(longest[processPaused]), diskStalled, ms(longest[diskStalled]))
}

// explainDelay remarks on the state of the machine during a sample that should have taken milliseconds, and has not.
func (b *bench) explainDelay(system string, began, ended time.Time) {
	if took := ended.Sub(began); took > notablePause {
		b.report.remark(b.report.row, fmt.Sprintf("%s took %.0f ms: %s", system, ms(took), b.machine.between(began, ended)))
	}
}

// watchPauses remarks on a row if the machine stops this process or stalls the disk. Both can cost a lease without any fault.
func (b *bench) watchPauses() {
	file := value(os.Create(filepath.Join(b.dir, "pauses")))
	b.cleanup = append(b.cleanup, func() { must(file.Close()) })
	b.machine = &machineLog{}
	b.watch(processPaused, func() {})
	b.watch(diskStalled, func() {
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
			late := time.Since(began) - interval
			if b.machine.add(what, late); late > notablePause {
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
