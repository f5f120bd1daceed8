//go:build !portable

package supervisor

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// handlersWithin bounds awaitHandlers in a program with a thread that never sleeps.
const handlersWithin = time.Second

// awaitHandlers returns when the Go runtime has handled every SIGTERM and SIGINT that was sent to this process before
// the call. Such a signal is either still pending, or a thread has taken it, and that thread does not sleep before its
// handler has returned.
func awaitHandlers() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	deadline := time.Now().Add(handlersWithin)
	await := func(done func() bool) {
		pause := unix.NsecToTimespec(int64(100 * time.Microsecond)) // time.Sleep would wake other threads
		for !done() && time.Now().Before(deadline) {
			_ = unix.Nanosleep(&pause, nil)
		}
	}
	await(func() bool {
		const stopSignals = 1<<(unix.SIGTERM-1) | 1<<(unix.SIGINT-1)
		pending, _ := strconv.ParseUint(statusField("/proc/self", "ShdPnd"), 16, 64) // 0 without /proc
		return pending&stopSignals == 0
	})
	own, _ := os.Readlink("/proc/thread-self")
	threads, _ := filepath.Glob("/proc/self/task/*") // the pattern is valid
	for _, thread := range threads {
		await(func() bool {
			state := statusField(thread, "State")
			return state == "" || state[0] != 'R' && state[0] != 'D' || filepath.Base(thread) == filepath.Base(own)
		})
	}
}
