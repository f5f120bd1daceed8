// Package lifeline lets a child process notice that its parent has ended, however it ended. The child's standard input is
// a pipe that only the parent can write to. Windows cannot pass any further file, and macOS has no parent-death signal.
package lifeline

import (
	"io"
	"os"
	"os/exec"
)

// variable tells the child that its standard input is such a pipe. Older releases ignore it, unlike a flag.
const variable = "LEADERD_EXIT_WITH_STDIN"

// Attach gives the pipe to a command that has not started. It stays open until [exec.Cmd.Wait] returns.
func Attach(cmd *exec.Cmd) error {
	cmd.Env = append(cmd.Environ(), variable+"=1")
	_, err := cmd.StdinPipe()
	return err
}

// Attached reports whether this process's parent has called [Attach].
func Attached() bool { return os.Getenv(variable) == "1" }

// Watch calls ended in a new goroutine when the parent has ended. It does nothing unless the parent has called [Attach].
func Watch(ended func()) {
	if !Attached() {
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // a broken pipe means the same as its end
		ended()
	}()
}
