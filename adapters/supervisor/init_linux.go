//go:build !portable

package supervisor

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// initiate is the body of init, the parent of CMD. Without a namespace it kills all by itself; for the
// case that it is stopped it has a timer too, and CMD dies with it.
func initiate(h *helper) error {
	showName()
	if h.site.Isolation == PIDNamespace {
		if err := h.enterNamespace(); err != nil {
			return err
		}
		return h.run(&syscall.SysProcAttr{Setsid: true}, func() error { return nil })
	}
	t, err := newTimer(h.schedule.LastAt)
	if err := errors.Join(err, adopt()); err != nil {
		return err
	}
	attributes := &syscall.SysProcAttr{Setsid: true, Pdeathsig: unix.SIGKILL}
	if h.site.Isolation == Cgroup {
		if err := h.site.joinGroup(attributes); err != nil {
			return err
		}
	}
	err = h.run(attributes, func() error { return t.set(h.schedule.LastAt) })
	// CMD is killed. The timer could now only kill init before it has found the others, who would live on.
	_ = t.set(math.MaxInt64)
	h.site.finish()
	return err
}

// run starts CMD, reaps orphans, and returns when CMD has ended or is killed.
func (h *helper) run(attributes *syscall.SysProcAttr, renewed func() error) error {
	cmd, err := h.spawn(attributes)
	if err != nil {
		return err
	}
	defer cmd.Process.Kill()
	hasten()
	h.attend(cmd.Process, func() (status syscall.WaitStatus) {
		for {
			if pid, err := syscall.Wait4(-1, &status, 0, nil); pid == cmd.Process.Pid || errors.Is(err, unix.ECHILD) {
				return status
			}
		}
	}, renewed)
	return nil
}

// enterNamespace is done by PID 1 of a new PID and mount namespace: /proc is to show what
// is in it. Only the mount of /proc is taken apart from the machine's; what CMD mounts
// elsewhere goes where it would go without us.
func (h *helper) enterNamespace() error {
	if os.Getpid() != 1 {
		return fmt.Errorf("the PID namespace was not created: init has process id %d instead of 1", os.Getpid())
	}
	err := unix.Mount("", "/proc", "", unix.MS_PRIVATE, "")
	if err == nil {
		err = unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	}
	if err != nil {
		h.report(report{Note: "/proc will show the host's process ids, which the command cannot use, because mounting /proc failed: " + err.Error()})
	}
	if os.Geteuid() == 0 {
		return nil
	}
	// This thread, which starts CMD, gives away what it may do in its user namespace.
	var none [2]unix.CapUserData
	return errors.Join(
		os.NewSyscallError("prctl", unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)),
		os.NewSyscallError("capset", unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])))
}
