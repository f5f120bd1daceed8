package main

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// fleetShare is the percentage of their core that the nodes get in the slow part of the fleet row.
var fleetShare = 55

const minFleetShare = 10

func init() {
	flag.Func("fleet-share", "percentage of their core that the nodes get in the slow part of the fleet row (default "+strconv.Itoa(fleetShare)+")",
		numberFlag(&fleetShare, minFleetShare, 100))
}

// neighbourPeriod is short, so that the nodes see a slower core and no pauses.
const neighbourPeriod = 10 * time.Millisecond

// leaveShare leaves a process, and all others on its core, only a share of that core until stop is called. A thread of the highest
// priority takes the rest, which needs root.
func leaveShare(pid int, share float64) (stop func(), err error) {
	var core unix.CPUSet
	if err := unix.SchedGetaffinity(pid, &core); err != nil || core.Count() != 1 {
		return nil, firstError(err, errors.New("the nodes do not have a core of their own"))
	}
	var over atomic.Bool
	var running sync.WaitGroup
	started := make(chan error)
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1) // the thread runs outside this process's core
	running.Go(func() {
		defer runtime.SetDefaultGOMAXPROCS()
		runtime.LockOSThread() // never unlocked, so the thread's core and priority end with it
		err := firstError(unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), -20), unix.SchedSetaffinity(0, &core))
		if started <- err; err == nil {
			occupy(1-share, &over)
		}
	})
	if err := <-started; err != nil {
		running.Wait()
		return nil, fmt.Errorf("cannot take a share of the nodes' core; run as root: %w", err)
	}
	return func() { over.Store(true); running.Wait() }, nil
}

// occupy makes the calling thread use a share of the time. It makes up for any time that it did not get.
func occupy(share float64, over *atomic.Bool) {
	period := float64(neighbourPeriod)
	pause, ahead := unix.NsecToTimespec(int64(period*(1-share))), period*share*(1-share)
	for began, used := time.Now(), threadTime(); !over.Load(); {
		if float64(threadTime()-used) >= share*float64(time.Since(began))+ahead {
			_ = unix.Nanosleep(&pause, nil) // a signal only shortens it
		}
	}
}

func threadTime() time.Duration {
	var t unix.Timespec
	must(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t))
	return time.Duration(t.Nano())
}
