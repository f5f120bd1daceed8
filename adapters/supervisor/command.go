package supervisor

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/system/alarm"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// look is the longest time between two readings of the clock, where no timer counts the time that the machine is suspended.
const look = 100 * time.Millisecond

// withstand keeps a helper alive when a signal is sent to all processes of a service, as systemd does. The signals
// are caught rather than ignored, because CMD would inherit an ignored signal.
func withstand() {
	for _, s := range withstood {
		if !signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

// Check returns an error if the program does not exist or is not executable. Call it to fail before campaigning.
func (c *Command) Check() error {
	if len(c.Args) == 0 {
		return errors.New("no command to run")
	}
	_, err := lookPath(c.Args[0])
	return err
}

// lookPath searches PATH as a shell does, which includes relative entries such as ".".
func lookPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) && os.PathSeparator == '/' {
		return path, nil
	}
	return path, err
}

// execvp finds a program and calls start with it. Like execvp(3), it runs a script without "#!" through /bin/sh.
func execvp(args []string, start func(path string, args []string) error) error {
	path, err := lookPath(args[0])
	if err != nil {
		return err
	}
	if err = start(path, args); errors.Is(err, syscall.ENOEXEC) {
		return start("/bin/sh", append([]string{"/bin/sh", "--", path}, args[1:]...))
	}
	return err
}

// awaitSchedule returns when the schedule allows CMD to start. On a busy machine, the first schedule may have run out
// while the helpers were starting, although the lease was renewed. Waiting is safe, because nothing runs yet.
func (h *helper) awaitSchedule() error {
	for !h.schedule.allowsStart(clock.Boottime()) {
		o, more := <-h.orders
		switch {
		case !more:
			return errors.New("the leadership ended before the command could start")
		case o.Signal != 0:
			h.early = append(h.early, o.Signal)
		default:
			h.schedule = o.Schedule
		}
	}
	return nil
}

// spawn starts CMD.
func (h *helper) spawn(attributes *syscall.SysProcAttr) (cmd *os.Process, err error) {
	err = execvp(h.command, func(path string, args []string) (err error) {
		cmd, err = os.StartProcess(path, args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: attributes})
		return err
	})
	return cmd, err
}

// attend follows orders and the schedule. It returns when CMD and its descendants have exited or must be killed.
// wait must call changed when CMD stops, continues or exits, and return when no descendant is left. renewed is called for
// each new schedule.
func (h *helper) attend(cmd *os.Process, wait func(changed func(change)), renewed func() error) {
	changes := make(chan change, 1)
	go func() {
		defer close(changes)
		wait(func(c change) { changes <- c })
	}()
	for _, s := range h.early {
		h.site.signal(cmd, s)
	}
	paused := pause{rule: h.pause}
	follow := func(o order) bool {
		if o.Signal != 0 {
			if h.site.signal(cmd, o.Signal); paused.stopped && paused.rule.Keeps {
				resumeFor(cmd, o.Signal)
			}
			return true
		}
		h.schedule = o.Schedule
		return renewed() == nil
	}
	due := make(chan struct{}, 1)
	waker := alarm.NewWaker(func() {
		select {
		case due <- struct{}{}:
		default:
		}
	}, look)
	defer waker.Close()
	for told := false; ; {
		for range len(h.orders) { // renewals that have arrived count before the deadline does
			if !follow(<-h.orders) {
				return
			}
		}
		now, next := clock.Boottime(), h.schedule.KillAt
		if !told && now >= h.schedule.TermAt {
			told = true
			h.site.signal(cmd, syscall.SIGTERM)
			h.report(report{Told: true})
		}
		if now >= next {
			return
		}
		if !told {
			next = min(next, h.schedule.TermAt)
		}
		if now >= paused.due() {
			if h.report(report{Paused: true}); !paused.rule.Keeps {
				return
			}
			paused.reported = true
		}
		waker.At(min(next, paused.due()))
		select {
		case c, more := <-changes:
			if !more {
				return
			}
			at := clock.Boottime()
			if paused.stopped, paused.since = c.state == stopped, at; c.state == exited {
				cmd = nil // its id may be reused
				h.report(report{Ended: true, Code: c.code, At: at})
			}
		case o, more := <-h.orders:
			if !more || !follow(o) {
				return
			}
		case <-due:
			runtime.Gosched() // after a pause, orders may be waiting in the pipe
		}
	}
}

// change is a new state of CMD, which the kernel has reported to its parent.
type change struct {
	state state
	code  int // if it has exited
}

type state int

const (
	exited state = iota
	stopped
	continued
)

// codeOf returns the exit code as shells report it.
func codeOf(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
