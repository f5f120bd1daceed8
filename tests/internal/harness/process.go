package harness

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
)

// Process is a child of the test, killed with it however the test ends.
type Process struct{ *spawn.Process }

// Start runs the command until it ends or the test does.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := spawn.Start(cmd)
	if err != nil {
		t.Fatalf("starting %s: %v", cmd.Path, err)
	}
	t.Cleanup(p.Kill)
	return &Process{p}
}

// AwaitExit returns the exit code, -1 when a signal ended the process. It waits for
// Within(within).
func (p *Process) AwaitExit(within time.Duration) (code int, err error) {
	return awaitExit(p.Process, within)
}

func awaitExit(p *spawn.Process, within time.Duration) (code int, err error) {
	within = Within(within)
	select {
	case <-p.Done():
		return p.State().ExitCode(), nil
	case <-time.After(within):
		return 0, fmt.Errorf("process %d still runs after %v", p.PID(), within)
	}
}

// Output runs a program under test to its end and returns what it wrote on both
// outputs, and its exit code.
func Output(t testing.TB, within time.Duration, name string, args ...string) (text string, code int) {
	t.Helper()
	path := map[string]string{"leaderd": leaderd(), "omnirelay": omnirelay()}[name]
	file, err := os.CreateTemp(t.TempDir(), "output")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := exec.Command(path, args...)
	cmd.Stdout, cmd.Stderr = file, file
	code, err = Start(t, cmd).AwaitExit(within)
	if err != nil {
		t.Fatalf("%s %v: %v", name, args, err)
	}
	data, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(data), code
}
