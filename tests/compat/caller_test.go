//go:build compat

package compat_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// jobsFormat is the data format of the first release with jobs, idle scopes, the witness, node.Start, the complete
// Lease API, large guard files, and the Python and Node.js members.
const jobsFormat = 3

func (s *source) hasJobs() bool { return s == today || s.format >= jobsFormat }

// eachReleaseWithJobs runs check in parallel for the releases from [jobsFormat] on.
func eachReleaseWithJobs(t *testing.T, check func(t *testing.T, r *source)) {
	t.Helper()
	eachWhere(t, (*source).hasJobs, check)
}

// A language is a way to lead a scope or to run a job.
type language string

const (
	goSDK   language = "go"
	meshRun language = "cli"
	python  language = "python"
	nodeJS  language = "node"
)

var languages = []language{goSDK, meshRun, python, nodeJS}

// A caller is the client of one language, exactly as a source has it.
type caller struct {
	source   *source
	language language
	env      []string // further environment variables
}

func (s *source) callers(of ...language) (all []caller) {
	for _, l := range of {
		all = append(all, caller{source: s, language: l})
	}
	return all
}

// String returns a name that can be part of a scope.
func (p caller) String() string { return fmt.Sprintf("%s-%s", p.language, p.source.name) }

// command returns a process for one of the commands that testdata/programs/0.3/app.go describes.
func (p caller) command(c *cluster, args ...string) *exec.Cmd {
	c.t.Helper()
	worker := filepath.Join(today.dir, "tests/compat/testdata/programs/0.3/worker")
	var cmd *exec.Cmd
	var library string
	switch p.language {
	case goSDK:
		cmd = exec.Command(p.source.program(c.t, "app"), args...)
	case meshRun:
		cmd = exec.Command(p.source.program(c.t, "omnirelay"), meshRunArguments(args)...)
	case python:
		cmd, library = exec.Command("python3", append([]string{worker + ".py"}, args...)...), "examples/python/leadership.py"
	case nodeJS:
		cmd, library = exec.Command("node", append([]string{worker + ".mjs"}, args...)...), "examples/node/leadership.mjs"
	}
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), client.ClusterVariable+"="+c.local.Path(), "OMNIRELAY_WITNESS="+client.NoWitness,
		"COMPAT_MEMBER="+filepath.Join(p.source.dir, library))
	cmd.Env = append(cmd.Env, p.env...)
	return cmd
}

// meshRunArguments translates a command of app.go for omnirelay.
func meshRunArguments(args []string) []string {
	line := []string{"mesh", "run", "--scope", args[1]}
	switch args[0] {
	case "run": // The command ends with its input, so it cannot outlive the test.
		return append(line, "--ttl", "50m", "--", "sh", "-c", `echo leading "$LEADERSHIP_FENCE"; exec cat`)
	case "once":
		line = append(line, "--once", args[2])
	case "once-per":
		line = append(line, "--once-per", args[2]+"s")
	}
	return append(line, "--ttl", "1m", "--", "sh", "-c", `echo ran; test "$0" = succeed`, args[3])
}

// A call is a running process of a caller.
type call struct {
	*harness.Process
	t      *testing.T
	output string // the path of its standard output and error
}

func (c *cluster) startCall(cmd *exec.Cmd) *call {
	c.t.Helper()
	output, err := os.CreateTemp(c.dir, "call-*.out")
	must(c.t, err)
	defer output.Close()
	cmd.Stdout, cmd.Stderr = output, output
	_, err = cmd.StdinPipe() // It stays open until the process ends.
	must(c.t, err)
	return &call{Process: harness.Start(c.t, cmd), t: c.t, output: output.Name()}
}

func (p *call) said() string { return string(readFile(p.t, p.output)) }

// awaitExit returns the exit code.
func (p *call) awaitExit() int {
	p.t.Helper()
	code, err := p.AwaitExit(patience)
	if err != nil {
		p.t.Fatalf("%v; its output is:\n%s", err, p.said())
	}
	return code
}

// awaitLine waits for a complete line of output that starts with prefix, and returns the rest of the line.
func (p *call) awaitLine(prefix string) (rest string) {
	p.t.Helper()
	harness.Await(p.t, patience, "the line "+prefix, func() error {
		ended, said := p.Ended(), p.said()
		for line := range strings.Lines(said) {
			if after, ok := strings.CutPrefix(line, prefix); ok && strings.HasSuffix(line, "\n") {
				rest = strings.TrimSpace(after)
				return nil
			}
		}
		if ended {
			p.t.Fatalf("the process exited without the line %q: %v\n%s", prefix, p.State(), said)
		}
		return fmt.Errorf("the output is %q", said)
	})
	return rest
}
