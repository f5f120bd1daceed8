//go:build !portable

package supervisor

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// Names that the helpers run under; ps shows them.
const (
	firstHelper = "omnirelay-fuse"
	initName    = "omnirelay-init"
	helpers     = firstHelper + " and " + initName
)

var bodies = map[string]func(*helper) error{firstHelper: fuse, initName: initiate}

// self is the program that runs, even when its file has been replaced.
const self = "/proc/self/exe"

func executable() (string, error) { return self, nil }

// unblock has Go's poller wait for a pipe, which is cheaper than a blocked thread. If it fails, the pipe still works.
func unblock(fd uintptr) { _ = unix.SetNonblock(int(fd), true) }

// firstAttributes give the fuse a session of its own, and a process group that it shares with init only.
func (s *Site) firstAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: s.endSignal()}
}

// endSignal is what a helper gets when its parent dies, and what the fuse gets at the deadline. The death of the
// helpers ends a PID namespace. Without one, a helper must stay alive to kill, and is only woken in case it is stopped.
func (s *Site) endSignal() unix.Signal {
	if s.Isolation == PIDNamespace {
		return unix.SIGKILL
	}
	return unix.SIGCONT
}

// killHelper makes the fuse end the command at once.
func (s *Site) killHelper(fuse *os.Process, orders *os.File) {
	_ = orders.Close()
	_ = fuse.Signal(s.endSignal()) // it may have exited
}

// awaitHelpers waits for the fuse. With a PID namespace it also kills and reaps init, which the supervisor has adopted
// by then. PID 1 of a namespace can be reaped only when all others in it are gone.
func (s *Site) awaitHelpers(fuse *exec.Cmd) {
	if s.Isolation != PIDNamespace {
		_ = fuse.Wait() // if it was killed, init kills the descendants
		return
	}
	group := fuse.Process.Pid // no other process gets this number until the fuse is reaped
	for unix.Waitid(unix.P_PID, group, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	_ = unix.Kill(-group, unix.SIGKILL)
	_ = fuse.Wait() // how it ended is of no interest
	for unix.Waitid(unix.P_PGID, group, nil, unix.WEXITED, nil) == unix.EINTR {
	}
}

// fuse is the body of the first helper. It starts init and passes orders on to it. With a PID namespace it dies at the
// deadline. Without one, init does, and the fuse then kills the remaining descendants.
func fuse(h *helper) error {
	showName()
	withstand()
	if h.site.Isolation != PIDNamespace {
		defer h.allowReport()
		defer h.site.killDescendants()
	}
	t, err := newTimer(h.site.endSignal(), math.MaxInt64)
	if err := errors.Join(err, adopt(), unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(h.site.endSignal()), 0, 0, 0)); err != nil {
		return err
	}
	// Init starts CMD only on a schedule that has not run out, and gets one only after the timer is set to it.
	below := child{pids: numbering{Command: h.pids.Command, Fuse: os.Getpid(), Limit: pidMax()}}
	c := Command{Args: h.command, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Site: h.site, witness: h.witness, pause: h.pause}
	if err := below.launch(initName, h.site.initAttributes(), c, schedule{}, h.up); err != nil {
		return fmt.Errorf("init: %w", err)
	}
	hasten()
	go func() {
		h.relay(&below, t)
		if h.site.Isolation == PIDNamespace {
			os.Exit(1) // init dies with it
		}
		_ = below.process.Process.Kill()
	}()
	_ = below.process.Wait() // it has reported how CMD ended
	return nil
}

// relay sets the timer to each schedule and passes the orders on to init. It returns when the command must be killed.
func (h *helper) relay(below *child, t timer) {
	armed := false
	for o, more := (order{Schedule: h.schedule}), true; more; o, more = <-h.orders {
		if o.Signal == 0 {
			armed = armed || o.Schedule.allowsStart(clock.Boottime())
			if !armed {
				continue // it ran out while this process was starting
			}
			if t.set(o.Schedule.KillAt) != nil {
				return
			}
		}
		below.send(o)
	}
}

// showName has ps show the name of the helper instead of "exe".
func showName() { _ = os.WriteFile("/proc/self/comm", []byte(os.Args[0]), 0) }

// hasten lets this process die before others get to run, where that is allowed: each of
// its threads has to run once more in order to end. It is done after the last child was
// started, so that no child inherits it. Realtime scheduling would do more than that: Go's
// threads wait for each other by yielding, which lets nobody of lower priority run, and two
// such processes can keep both cores from those that they supervise.
//
// It sets nice -20, which needs root or CAP_SYS_NICE and no system call filter. The command keeps its normal priority.
func hasten() {
	// With autogroup scheduling, a thread's priority counts only within its session. The helpers
	// have a session of their own, and the command starts another.
	_ = os.WriteFile("/proc/self/autogroup", []byte("-20"), 0)
	if statusField("/proc/self", "Seccomp") == "2" { // a filter such as ~@resources kills a caller of setpriority
		return
	}
	threads, _ := filepath.Glob("/proc/self/task/*") // the pattern is valid
	for i := range threads {
		threads[i] = filepath.Base(threads[i])
	}
	const first = -20 // nice
	for _, id := range localIDs(threads) {
		_ = unix.Setpriority(unix.PRIO_PROCESS, id, first)
	}
}

// timer signals its own process at a moment of CLOCK_BOOTTIME. The kernel does it, whether
// the process runs, waits or is stopped.
type timer struct{ id int32 }

// sigevent is struct sigevent of the kernel, 64 bytes.
type sigevent struct {
	value  uintptr
	signo  int32
	notify int32 // 0: SIGEV_SIGNAL
	_      [56 - unsafe.Sizeof(uintptr(0))]byte
}

func newTimer(sig unix.Signal, at int64) (timer, error) {
	event := sigevent{signo: int32(sig)}
	var t timer
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&t.id)))
	if errno != 0 {
		return t, fmt.Errorf("timer_create: %w", errno)
	}
	return t, t.set(at)
}

// set replaces the moment. One that is past fires at once. The signal repeats, in case the process is stopped again.
func (t timer) set(at int64) error {
	at = max(at, 1) // 0 would disarm it
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(at), Interval: unix.NsecToTimespec(int64(look))}
	const absolute = 1 // TIMER_ABSTIME
	// The call never blocks, and announcing it would wake Go's monitor thread.
	_, _, errno := unix.RawSyscall6(unix.SYS_TIMER_SETTIME, uintptr(t.id), absolute, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("timer_settime: %w", errno)
	}
	return nil
}
