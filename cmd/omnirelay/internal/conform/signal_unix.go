//go:build unix

package conform

import "syscall"

const canPause = true

// The signals go to the process group, because the member may be the child of a script.

func pauseGroup(pid int)  { _ = syscall.Kill(-pid, syscall.SIGSTOP) }
func resumeGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGCONT) }
func killGroup(pid int)   { _ = syscall.Kill(-pid, syscall.SIGKILL) }
