//go:build compat

package compat_test

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A language is a way to lead a scope or to run a job.
type language string

const (
	goSDK         language = "go"
	meshRun       language = "cli"
	pythonPackage language = "python-package"
	nodePackage   language = "node-package"
)

var languages = []language{goSDK, meshRun, pythonPackage, nodePackage}

// A caller is the client of one language, exactly as a source has it.
type caller struct {
	source   *source
	language language
	env      []string // further environment variables
}

// callers returns a caller for each of the languages.
func (s *source) callers(of ...language) (all []caller) {
	for _, l := range of {
		all = append(all, caller{source: s, language: l})
	}
	return all
}

// String returns a name that can be part of a scope.
func (p caller) String() string { return fmt.Sprintf("%s-%s", p.language, p.source.name) }

// command returns a process for one of the commands that testdata/app describes.
func (p caller) command(c *cluster, args ...string) *exec.Cmd {
	c.t.Helper()
	worker := filepath.Join(today.dir, "tests/compat/testdata/app/worker")
	var cmd *exec.Cmd
	switch p.language {
	case goSDK:
		cmd = exec.Command(p.source.program(c.t, "app"), args...)
	case meshRun:
		cmd = exec.Command(p.source.program(c.t, "omnirelay"), c.meshRunArguments(args)...)
	case pythonPackage:
		cmd = exec.Command(interpreter(), append([]string{worker + ".py"}, args...)...)
	case nodePackage:
		cmd = exec.Command("node", append([]string{worker + ".mjs"}, args...)...)
	}
	cmd.Dir, cmd.Env = c.dir, slices.Concat(c.environment(), []string{"COMPAT_MEMBER=" + p.library(c.t)}, p.env)
	return cmd
}

// interpreter returns the path of Python itself. The python3 of a version manager is a script that takes longer than Python.
var interpreter = sync.OnceValue(func() string {
	path, _ := run(".", "python3", "-c", "import sys; print(sys.executable)") // The test that starts it reports the error.
	return cmp.Or(strings.TrimSpace(path), "python3")
})

// library returns the path of what a Python or Node.js program imports. For Python, that is a copy with bytecode, because
// hundreds of processes import it.
func (p caller) library(t *testing.T) string {
	t.Helper()
	switch p.language {
	case pythonPackage:
		return filepath.Join(p.source.once(t, "python", func(dir string) error {
			const script = `mkdir "$0" && cp -R clients/python/src/leadership "$0" && "$1" -m compileall -q "$0"`
			_, err := run(p.source.dir, "sh", "-c", script, dir, interpreter())
			return err
		}), "leadership")
	case nodePackage:
		return filepath.Join(p.source.nodePackage(t), "dist/esm/index.js")
	default:
		return ""
	}
}

func (c *cluster) environment() []string { return append(os.Environ(), c.variables()...) }

// variables returns the variables with which a program finds the cluster, or the registry in direct mode.
func (c *cluster) variables() []string {
	// Programs trust only the cluster's CA. Node.js would spend most of its start on parsing further ones.
	env := []string{"OMNIRELAY_WITNESS=" + client.NoWitness, "NODE_EXTRA_CA_CERTS="}
	if c.store != "" {
		return append(env, "OMNIRELAY_STORE="+c.store, "COMPAT_TTL="+c.directTTL.String())
	}
	return append(env, client.ClusterVariable+"="+c.local.Path())
}

// meshRunArguments translates a command of testdata/app for omnirelay.
func (c *cluster) meshRunArguments(args []string) []string {
	leaderTTL, jobTTL := cmp.Or(c.directTTL, 50*time.Minute).String(), cmp.Or(c.directTTL, time.Minute).String()
	line := []string{"mesh", "run", "--scope", args[1]}
	switch args[0] {
	case "run": // The command ends with its input, so it cannot outlive the test.
		return append(line, "--ttl", leaderTTL, "--", "sh", "-c", `echo leading "$LEADERSHIP_FENCE"; exec cat`)
	case "once":
		line = append(line, "--once", args[2])
	case "once-per":
		line = append(line, "--once-per", args[2]+"s")
	}
	const work = `echo ran; test "$0" = succeed || exit 7`
	return append(line, "--ttl", jobTTL, "--", "sh", "-c", work, args[3])
}

// A call is a running process of a caller.
type call struct {
	*harness.Process
	t      *testing.T
	input  io.WriteCloser
	output string // the path of its standard output and error
}

func (c *cluster) startCall(cmd *exec.Cmd) *call {
	c.t.Helper()
	output, err := os.CreateTemp(c.dir, "call-*.out")
	must(c.t, err)
	defer output.Close()
	cmd.Stdout, cmd.Stderr = output, output
	input, err := cmd.StdinPipe()
	must(c.t, err)
	return &call{Process: harness.Start(c.t, cmd), t: c.t, input: input, output: output.Name()}
}

func (p *call) said() string { return string(readFile(p.t, p.output)) }

// tell writes a line to the input of the process and closes it. The process may have exited.
func (p *call) tell(line string) {
	_, _ = fmt.Fprintln(p.input, line)
	_ = p.input.Close()
}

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
	return p.awaitMatch(`(?m)^` + regexp.QuoteMeta(prefix) + `(.*)\n`)[1]
}

// awaitMatch waits until the output matches a regular expression, and returns the submatches.
func (p *call) awaitMatch(pattern string) (match []string) {
	p.t.Helper()
	wanted := regexp.MustCompile(pattern)
	harness.Await(p.t, patience, "output that matches "+pattern, func() error {
		ended, said := p.Ended(), p.said()
		if match = wanted.FindStringSubmatch(said); match != nil {
			return nil
		}
		if ended {
			p.t.Fatalf("the process exited without output that matches %s: %v\n%s", pattern, p.State(), said)
		}
		return fmt.Errorf("the output is %q", said)
	})
	return match
}
