package cluster_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// startNotifying starts a command as systemd starts a unit with Type=notify. The function that it returns waits for
// the next notification, and checks it.
func startNotifying(t *testing.T, cmd *exec.Cmd) (*harness.Process, func(state string)) {
	t.Helper()
	socket := filepath.Join(socketDir(t), "notify")
	conn, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
	return harness.Start(t, cmd), func(want string) {
		t.Helper()
		message := make([]byte, 4096)
		_ = conn.SetReadDeadline(time.Now().Add(harness.Within(10 * time.Second)))
		n, _, err := conn.ReadFrom(message)
		if err != nil || string(message[:n]) != want {
			t.Fatalf("systemd got %q, %v; want %s", message[:n], err, want)
		}
	}
}

// socketDir is shorter than t.TempDir, which may exceed the limit on the path of a Unix socket.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "socket")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// A node notifies systemd without a majority, and survives a SIGHUP from that moment on.
func TestSystemdIsNotified(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.run(command(t, contents(t, "docs/operate/deploy.md"), "./omnirelay init production leaderd-0.leaderd "))
	config := filepath.Join(d.dir, "leaderd-0.yaml")
	write(t, config, d.local(0, d.read("leaderd-0.yaml")))
	cmd := harness.Leaderd("serve", "--config", config)
	node, expect := startNotifying(t, cmd)
	signal := func(s syscall.Signal) {
		if err := cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	expect("READY=1")
	signal(syscall.SIGHUP)
	signal(syscall.SIGTERM)
	expect("STOPPING=1")
	if code, err := node.AwaitExit(15 * time.Second); err != nil || code != 0 {
		t.Errorf("the node exited with %d, %v", code, err)
	}
}
