// Package harness runs clusters of real leaderd processes for tests. It builds
// the programs, writes configurations and certificates, starts, kills, pauses and restarts nodes, and queries them as a
// client would.
package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// resourceEnv makes this test binary a guarded resource instead; see Resource.
const resourceEnv = "LEADERSHIP_TEST_RESOURCE"

// programsEnv names a directory with a leaderd and an omnirelay to test in place of this tree's, such as an earlier commit's.
const programsEnv = "LEADERSHIP_TEST_PROGRAMS"

// binaries is the folder of the programs under test, new in every run of the test
// binary: a process that runs from it was started by this run.
var binaries string

func leaderd() string   { return program("leaderd") }
func omnirelay() string { return program("omnirelay") }

func program(name string) string {
	build()
	return filepath.Join(binaries, name)
}

// build is done once, for the first test that starts a program.
var build = sync.OnceFunc(func() {
	const module = "github.com/omnirelay/leadership"
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	for _, name := range []string{"leaderd", "omnirelay"} {
		// go run keeps the linked program in the build cache. go build would link it again for every test package.
		cmd := exec.Command("go", "run", "-exec", "cp", "./cmd/"+name, filepath.Join(binaries, name))
		cmd.Dir = strings.TrimSpace(string(root)) // also for tests that are modules of their own
		if given := os.Getenv(programsEnv); given != "" {
			cmd = exec.Command("cp", filepath.Join(given, name), binaries)
		}
		out, failed := cmd.CombinedOutput()
		if err = errors.Join(err, failed); err != nil {
			panic(fmt.Sprintf("building %s: %v\n%s", name, err, out))
		}
	}
})

// Main is the body of TestMain. Processes that the tests left behind fail the run.
func Main(m *testing.M) {
	if dir := os.Getenv(resourceEnv); dir != "" {
		os.Exit(serveResource(dir))
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "leadership-cluster-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binaries = dir
	code := m.Run()
	// What was killed needs a moment to die.
	left := leftBehind()
	for end := time.Now().Add(5 * time.Second); len(left) > 0 && time.Now().Before(end); left = leftBehind() {
		time.Sleep(20 * time.Millisecond)
	}
	if len(left) > 0 {
		fmt.Fprintf(os.Stderr, "the tests left processes behind: %v\n", left)
		return max(code, 1)
	}
	return code
}

// leftBehind lists the processes that run the programs under test, on Linux.
func leftBehind() (left []string) {
	executables, _ := filepath.Glob("/proc/[0-9]*/exe") // the pattern is good
	for _, link := range executables {
		target, err := os.Readlink(link)
		if err == nil && strings.HasPrefix(target, binaries+"/") {
			left = append(left, filepath.Base(filepath.Dir(link))+" "+filepath.Base(target))
		}
	}
	return left
}
