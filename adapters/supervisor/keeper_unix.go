//go:build unix && (!linux || portable)

package supervisor

import (
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// weakness is what is not promised here.
const weakness = "processes that leave the command's process group are not killed with it, and nothing is killed while omnirelay and omnirelay-keeper are both stopped"

// firstAttributes have the keeper lead a session, and so a process group, of its own.
func firstAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// bindGroup has nothing to do: CMD is in the keeper's process group.
func bindGroup() error { return nil }

func killOwnGroup() { _ = unix.Kill(0, unix.SIGKILL) }

// awaitHelpers waits for the end of the keeper, and kills its group until nothing is left of it.
func awaitHelpers(keeper *exec.Cmd) {
	_ = keeper.Wait() // how it ended is of no interest
	for unix.Kill(-keeper.Process.Pid, unix.SIGKILL) == nil {
		time.Sleep(time.Millisecond)
	}
}

// killHelper kills the whole group in one step: this process may be stopped before a second.
func killHelper(keeper *os.Process) { _ = unix.Kill(-keeper.Pid, unix.SIGKILL) }
