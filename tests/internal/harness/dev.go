package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// devStopWithin is more than leaderd dev gives its nodes to stop.
const devStopWithin = 25 * time.Second

// Dev is a running leaderd dev.
type Dev struct {
	Cluster  *Cluster
	Manifest string // path of cluster.json
	Store    *client.ClusterStore

	t       testing.TB
	output  string
	process *Process
	nodes   []client.ClusterNode
}

// StartDev runs leaderd dev in a folder of its own and waits for its cluster.json.
func StartDev(t testing.TB, args ...string) *Dev {
	t.Helper()
	return StartDevIn(t, t.TempDir(), args...)
}

// StartDevIn is StartDev in a folder that may hold the data of an earlier one.
func StartDevIn(t testing.TB, dir string, args ...string) *Dev {
	t.Helper()
	return startDev(t, dir, exec.Command(leaderd(), append([]string{"dev", "--dir", dir, "--base-port", "0"}, args...)...))
}

// StartDevOf runs leaderd dev as `make run` does, for a user with that home. The programs of
// that user, see ofUser, find the cluster.
func StartDevOf(t testing.TB, home string) *Dev {
	t.Helper()
	dir := filepath.Join(home, "clone", ".dev")
	must(t, os.MkdirAll(dir, 0o700))
	cmd := ofUser(exec.Command(leaderd(), "dev", "--base-port", "0"), home)
	cmd.Dir = filepath.Dir(dir)
	d := startDev(t, dir, cmd)
	if strings.Contains(d.Output(), "not your default") {
		t.Fatalf("the user's programs would reach another cluster:\n%s", d.Output())
	}
	return d
}

// ofUser has a program run in the home of a user, who names no cluster.
func ofUser(cmd *exec.Cmd, home string) *exec.Cmd {
	cmd.Dir = home
	cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME=", "OMNIRELAY_CLUSTER=")
	return cmd
}

// startDev waits for the cluster.json that cmd writes in dir.
func startDev(t testing.TB, dir string, cmd *exec.Cmd) *Dev {
	t.Helper()
	d := &Dev{t: t, Manifest: filepath.Join(dir, "cluster.json"), output: filepath.Join(dir, "output")}
	_ = os.Remove(d.Manifest) // of an earlier one
	out, err := os.Create(d.output)
	must(t, err)
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	d.process = Start(t, cmd)
	t.Cleanup(d.stop)
	var f *client.Cluster
	Await(t, StartWithin, "cluster.json", func() (err error) {
		if d.process.Ended() {
			t.Fatalf("leaderd dev ended:\n%s", d.Output())
		}
		f, err = client.ReadCluster(d.Manifest)
		return err
	})
	d.Cluster, d.Store, d.nodes = Open(t, f), f.Store, f.Nodes
	return d
}

// Output is what it wrote so far.
func (d *Dev) Output() string {
	d.t.Helper()
	data, err := os.ReadFile(d.output)
	must(d.t, err)
	return string(data)
}

// Stop ends it by SIGTERM and returns its exit code.
func (d *Dev) Stop() int {
	d.t.Helper()
	return d.StopBy(syscall.SIGTERM)
}

// StopBy ends it by a signal and returns its exit code.
func (d *Dev) StopBy(s os.Signal) int {
	d.t.Helper()
	d.process.Signal(s)
	code, err := d.process.AwaitExit(devStopWithin)
	must(d.t, err)
	return code
}

// Program returns the path of its leaderd.
func (d *Dev) Program() string { return leaderd() }

// Kill ends it by SIGKILL.
func (d *Dev) Kill() { d.process.Kill() }

// KillNode ends one of its nodes by SIGKILL.
func (d *Dev) KillNode(id string) {
	d.t.Helper()
	for _, n := range d.nodes {
		if n.ID == id {
			must(d.t, syscall.Kill(n.PID, syscall.SIGKILL))
		}
	}
}

// Left lists its nodes whose processes are there.
func (d *Dev) Left() (left []string) {
	for _, n := range d.nodes {
		if Running(n.PID) {
			left = append(left, n.ID)
		}
	}
	return left
}

// Running reports whether there is a process with this id.
func Running(pid int) bool { return syscall.Kill(pid, 0) == nil }

// stop is for tests that failed: nodes outlive a killed leaderd dev for a moment.
func (d *Dev) stop() {
	d.process.Signal(syscall.SIGTERM)
	_, _ = d.process.AwaitExit(devStopWithin) // then it is killed
}
