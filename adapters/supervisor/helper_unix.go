//go:build unix

package supervisor

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Forwarded lists the signals that a program should deliver to Job.Signals.
var Forwarded = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH}

// withstood are the signals that CMD's parent survives: they are for CMD, or from it.
var withstood = append([]os.Signal{unix.SIGPIPE, unix.SIGALRM, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU}, Forwarded...)

// ends reports whether a signal ends a process that does not handle it.
func ends(s os.Signal) bool { return s != unix.SIGWINCH }

// signalCommand hands a signal to CMD, which may have ended, and to all of its group if a terminal
// would. Shells rely on that: one that waits for what it started dies of a ^C only if that did.
func signalCommand(cmd *os.Process, s syscall.Signal) {
	switch s {
	case unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGWINCH:
		if group, err := unix.Getpgid(cmd.Pid); err == nil {
			_ = unix.Kill(-group, s)
		}
	case unix.SIGTERM:
		_ = cmd.Signal(s)
		_ = cmd.Signal(unix.SIGCONT) // one that is stopped would not hear of it
	default:
		_ = cmd.Signal(s)
	}
}

// passOn lets the next process that is started inherit a file.
func passOn(f *os.File, _ *syscall.SysProcAttr) error {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFD, 0)
	return err
}

func closeOnExec(fd uintptr) { unix.CloseOnExec(int(fd)) }
