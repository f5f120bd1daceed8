//go:build linux

package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/stderrtest"
)

func TestExitCodesDoNotDependOnTheReaderOfStandardError(t *testing.T) {
	for name, pipe := range stderrtest.Unread(t) {
		for _, args := range [][]string{{"--color", "never", "run", "--ttl", "1s", "--ttl", "2s"}, {"serve-package", "unknown"}} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				cmd := omnirelayWith(t, pipe, args...)
				if err := cmd.Run(); cmd.ProcessState.ExitCode() != exitFailed {
					t.Errorf("%q: %v", args, err)
				}
			})
		}
	}
}

func TestAWitnessServesWithoutAReaderOfStandardError(t *testing.T) {
	for name, pipe := range stderrtest.Unread(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			socket := filepath.Join(t.TempDir(), "w")
			cmd := omnirelayWith(t, pipe, "witness", "--socket", socket, "--store", "redis://127.0.0.1:1") // it connects only to report
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			poll.Within(t, time.Minute, "the witness listens", func() bool {
				conn, err := net.Dial("unix", socket)
				return err == nil && conn.Close() == nil
			})
			_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports an earlier death
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
		})
	}
}

// omnirelayWith returns a command that is killed if it hangs.
func omnirelayWith(t *testing.T, stderr *os.File, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "omnirelay", args...)
	cmd.Stderr = stderr
	return cmd
}
