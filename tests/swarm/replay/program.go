package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"
)

const (
	// tests have a subtest for each world.
	tests = "^Test(Swarm|Drills)$"
	// seedTimeout ends a seed that hangs. Its own timeout would not fire while a goroutine spins.
	seedTimeout = 10 * time.Minute
	// memoryLimit starts the garbage collector after all, which costs the seed its repeatability.
	memoryLimit = "4GiB"
)

// A program is the compiled swarm.
type program struct {
	path         string
	dir          string // of its package
	unrepeatable error  // why it has Go's own runtime; nil if it has the changed one
}

// A trial is one seed of one world, perhaps with an injected bug.
type trial struct {
	world string
	seed  uint64
	bug   string
}

func (t trial) String() string { return fmt.Sprintf("%s %d", t.world, t.seed) }

// command returns the command line that runs the trial.
func (t trial) command(flags ...string) string {
	if t.bug != "" {
		flags = append(flags, "-bug", t.bug)
	}
	return fmt.Sprintf("go run ./tests/swarm/replay %s %d %s", strings.Join(append(flags, "-seeds"), " "), t.seed, t.world)
}

// list returns the trials that TestSwarm would run.
func (p *program) list(ctx context.Context, seeds string, short bool) (trials []trial, _ error) {
	cmd := exec.CommandContext(ctx, p.path, "-test.run="+tests, "-list-seeds", fmt.Sprint("-test.short=", short))
	cmd.Env = append(os.Environ(), "LEADERSHIP_TEST_SEED="+seeds)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("listing the seeds: %w\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		var t trial
		if _, err := fmt.Sscanf(strings.Replace(line, "TestDrills/", "TestSwarm/", 1), "TestSwarm/%s %d", &t.world, &t.seed); err == nil {
			trials = append(trials, t)
		}
	}
	return trials, nil
}

// framing matches the lines of package testing, which contain real durations.
var framing = regexp.MustCompile(`(?m)^ *(=== [A-Z]+ .*|--- (PASS|FAIL): .*|PASS|FAIL)\n`)

// play runs a trial in a process of its own, because caches and pools would carry over from one seed to the next.
func (p *program) play(ctx context.Context, t trial, verbose bool) (output string, _ error) {
	// Processes with one seed draw the same names for their temporary files.
	dir, err := os.MkdirTemp("", "seed")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.path, "-test.run="+tests+"/^"+t.world+"$", "-replayed", fmt.Sprint("-test.v=", verbose))
	cmd.Env = append(os.Environ(), fmt.Sprint("LEADERSHIP_TEST_SEED=", t.seed), "LEADERSHIP_PLANT="+t.bug,
		"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT="+memoryLimit, "TMPDIR="+dir, "GOTMPDIR="+dir, "TZ=UTC")
	cmd.Dir = p.dir
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, 10*time.Second // prints all goroutines
	out, err := cmd.CombinedOutput()
	return framing.ReplaceAllString(strings.ReplaceAll(string(out), dir, "$TMPDIR"), ""), err
}
