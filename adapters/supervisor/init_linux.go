//go:build !portable

package supervisor

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// initiate is the body of init, the parent of CMD.
func initiate(h *helper) error {
	showName()
	withstand()
	h.warnOfSecondSIGTERM()
	if h.site.Isolation == PIDNamespace {
		return h.initNamespace()
	}
	return h.initSubreaper()
}

// warnOfSecondSIGTERM tells the user if systemd signals every process of the unit. Init still forwards SIGTERM,
// because it cannot tell that from a pkill that has missed CMD.
func (h *helper) warnOfSecondSIGTERM() {
	if os.Getenv("INVOCATION_ID") == "" {
		return
	}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, unix.SIGTERM)
	go func() {
		<-terminated
		h.report(report{Note: "the command may get SIGTERM twice, from systemd and from omnirelay run; set KillMode=mixed in the unit"})
	}()
}

// initNamespace runs CMD in a PID namespace. The kernel kills all descendants when this process exits.
func (h *helper) initNamespace() error {
	if err := h.awaitSchedule(); err != nil {
		h.allowReport()
		return err
	}
	if os.Getpid() != 1 {
		return fmt.Errorf("the PID namespace was not created: init has process id %d instead of 1", os.Getpid())
	}
	if err := mountProc(); err != nil {
		h.report(report{Note: "/proc will show the host's process ids, which the command cannot use, because mounting /proc failed: " + err.Error()})
	}
	h.proveByExit()
	cmd, err := h.spawnNumbered()
	if err == nil {
		h.run(cmd, func() error { return nil })
	}
	return err
}

// initSubreaper runs CMD without a namespace. A timer kills this process at the deadline, and the kernel then kills
// CMD's process group. Other descendants are killed by the fuse, or by this process if the fuse is gone.
func (h *helper) initSubreaper() error {
	if err := h.awaitSchedule(); err != nil {
		return err
	}
	t, err := newTimer(unix.SIGKILL, h.schedule.KillAt)
	if err := errors.Join(err, adopt()); err != nil {
		return err
	}
	attributes := &syscall.SysProcAttr{Setsid: true, Pdeathsig: unix.SIGKILL}
	if h.site.Isolation == Cgroup {
		if err := h.site.joinGroup(attributes); err != nil {
			return err
		}
	}
	cmd, err := h.spawn(attributes)
	if err != nil {
		return err
	}
	_ = killGroupAtExit(cmd.Pid) // without it, the group is killed like other descendants
	h.run(cmd, func() error { return t.set(h.schedule.KillAt) })
	// CMD is killed. The timer could now only kill init before it has found the others.
	_ = t.set(math.MaxInt64)
	h.site.killDescendants()
	return nil
}

// run reaps CMD and its orphans. It returns when all have exited or must be killed.
func (h *helper) run(cmd *os.Process, renewed func() error) {
	defer cmd.Kill()
	hasten()
	// This goroutine is locked to its thread, which would have to be woken for each order in addition to the one that reads it.
	var attending sync.WaitGroup
	attending.Go(func() { h.attend(cmd, func(changed func(change)) { reapAll(cmd.Pid, changed) }, renewed) })
	attending.Wait()
}

// reapAll reports each change of CMD, and returns when this process has no child left.
func reapAll(pid int, changed func(change)) {
	for {
		var status syscall.WaitStatus
		switch reaped, err := syscall.Wait4(-1, &status, unix.WUNTRACED|unix.WCONTINUED, nil); {
		case errors.Is(err, unix.ECHILD):
			return
		case err == nil && reaped == pid:
			c := changeOf(status)
			if c.state == exited {
				pid = 0 // an orphan may get the same id later
			}
			changed(c)
		}
	}
}

// mountProc is done by PID 1 of a new PID and mount namespace: /proc is to show what
// is in it. Only the mount of /proc is taken apart from the machine's; what CMD mounts
// elsewhere goes where it would go without us.
func mountProc() error {
	if err := unix.Mount("", "/proc", "", unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
}
