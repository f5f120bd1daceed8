package cluster_test

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// fullPipe returns a pipe on which every further write blocks.
func fullPipe(t *testing.T) (reader, writer *os.File) {
	t.Helper()
	var fds [2]int
	err := syscall.Pipe(fds[:])
	if err == nil {
		syscall.CloseOnExec(fds[0])
		err = syscall.SetNonblock(fds[1], true)
	}
	for err == nil {
		_, err = syscall.Write(fds[1], make([]byte, 512))
	}
	if !errors.Is(err, syscall.EAGAIN) || syscall.SetNonblock(fds[1], false) != nil {
		t.Fatal(err)
	}
	reader, writer = os.NewFile(uintptr(fds[0]), "reader"), os.NewFile(uintptr(fds[1]), "writer")
	t.Cleanup(func() { _, _ = reader.Close(), writer.Close() })
	return reader, writer
}

// Among other things, callers cannot use up the file descriptors that the node needs.
func TestANodeOutlivesItsSurroundings(t *testing.T) {
	t.Parallel()
	n := harness.New(t, harness.Options{Nodes: 1}).Nodes[0]
	n.Kill()
	serve := func(t *testing.T, cmd *exec.Cmd, stderr *os.File) *harness.Process {
		cmd.Stderr = stderr
		p := harness.Start(t, cmd)
		harness.Await(t, harness.StartWithin, "the node is ready", n.Ready)
		return p
	}
	exits := func(t *testing.T, p *harness.Process, want int) {
		if code, err := p.AwaitExit(harness.StartWithin); code != want || err != nil {
			t.Errorf("the exit code is %d, want %d: %v", code, want, err)
		}
	}
	stop := func(t *testing.T, p *harness.Process) {
		_ = syscall.Kill(p.PID(), syscall.SIGTERM)
		exits(t, p, 0)
	}

	t.Run("nobody reads standard error", func(t *testing.T) {
		_, full := fullPipe(t)
		p := serve(t, harness.Leaderd("serve", "--config", n.Config), full)
		second := harness.Leaderd("serve", "--config", n.Config) // fails, because the data directory is in use
		second.Stderr = full
		exits(t, harness.Start(t, second), 1)
		stop(t, p)
	})

	t.Run("standard error has no reader", func(t *testing.T) {
		reader, writer := fullPipe(t)
		_ = reader.Close()
		stop(t, serve(t, harness.Leaderd("serve", "--config", n.Config), writer))
	})

	t.Run("callers open more connections than there are file descriptors", func(t *testing.T) {
		log, err := os.Create(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = log.Close() }()
		p := serve(t, exec.Command("sh", "-c", `ulimit -n 160 && exec "$0" serve --config "$1"`, harness.Leaderd().Path, n.Config), log)
		for _, address := range []string{n.HTTP, n.GRPC, n.Peer} {
			var last net.Conn
			for range 100 {
				if last, err = net.Dial("tcp", address); err != nil {
					t.Fatal(err)
				}
				conn := last
				t.Cleanup(func() { _ = conn.Close() })
			}
			_, _ = last.Write([]byte("not TLS"))
			_, _ = last.Read(make([]byte, 1)) // by now the node has accepted them all
		}
		harness.Await(t, harness.StartWithin, "the node is ready", n.Ready)
		stop(t, p)
		if n.LoggedSince(0, "too many open files") || !n.LoggedSince(0, "the limit on open files allows fewer connections") {
			t.Error(n.LogTail(20))
		}
	})
}
