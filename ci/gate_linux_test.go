package ci_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// outsideGate lists the test files that the gate does not run, each with the make target that does.
var outsideGate = map[string]string{
	"adapters/raftlog/power_linux_test.go": "make chaos",      // needs loop devices
	"tests/cluster/image_test.go":          "make test-image", // needs a Docker engine
}

// The log of this test lists the steps that run each test: go test -v -run TestTheGateRunsEveryTest ./ci
func TestTheGateRunsEveryTest(t *testing.T) {
	gate := goTestsOf(t, gateSteps(t)...)
	for _, file := range testFiles(t) {
		runs := gate
		if step, outside := outsideGate[file.path]; outside {
			runs = goTestsOf(t, step)
		}
		report(t, notRun(file, runs))
		for _, test := range file.tests {
			var steps []string
			for _, run := range runs {
				if run.runs(file, test) {
					steps = append(steps, run.String())
				}
			}
			t.Logf("%s %s: %s", file.path, test.name, strings.Join(steps, "; "))
		}
	}
}

// Users run make test without the rest of the gate.
func TestMakeTestLeavesOutOnlyTheSimulatorAndLongTests(t *testing.T) {
	runs := goTestsOf(t, "make test")
	for _, file := range testFiles(t) {
		simulator := strings.HasPrefix(file.path, "sim/") || strings.HasPrefix(file.path, "cmd/simrun/")
		for _, test := range file.tests {
			wanted := file.module == "." && file.matches() && !simulator && !test.long
			if wanted && !slices.ContainsFunc(runs, func(run goTest) bool { return run.runs(file, test) }) {
				t.Errorf("make test does not run %s of %s", test.name, file.path)
			}
		}
	}
}

// notRun reports the parts of a test file that none of the commands runs.
func notRun(file testFile, runs []goTest) (problems []string) {
	if !slices.ContainsFunc(runs, func(run goTest) bool { return run.builds(file) }) {
		return []string{fmt.Sprintf("no step of .ci/run builds %s: check its build tags and the lists of packages", file.path)}
	}
	concurrent := strings.HasPrefix(file.path, "adapters/") || strings.HasPrefix(file.path, "internal/")
	needsRace := concurrent && outsideGate[file.path] == "" && file.matches("setup", "race")
	for _, test := range file.tests {
		switch {
		case !slices.ContainsFunc(runs, func(run goTest) bool { return run.runs(file, test) }):
			problems = append(problems, fmt.Sprintf("no step of .ci/run runs %s of %s: check -run, -skip and -short", test.name, file.path))
		case needsRace && !slices.ContainsFunc(runs, func(run goTest) bool { return run.race && run.runs(file, test) }):
			problems = append(problems, fmt.Sprintf("no step of .ci/run runs %s of %s under the race detector", test.name, file.path))
		}
	}
	return problems
}

func TestATestOutsideTheGateIsFound(t *testing.T) {
	const (
		plain = "package p\nfunc TestA(t *testing.T) {}"
		long  = "package p\nfunc TestA(t *testing.T) {\n\tif testing.Short() { t.Skip() } }"
	)
	for _, c := range []struct{ path, source, command, want string }{
		{"a/b/x_test.go", plain, "test -p 3 ./a/...", ""},
		{"a/b/x_test.go", plain, "test " + module + "/a/b -run ^TestA$", ""},
		{"a/b/x_test.go", plain, "test ./a", "builds"},
		{"ab/x_test.go", plain, "test ./a/...", "builds"},
		{"a/x_test.go", "//go:build new\n\n" + plain, "test -tags setup ./...", "builds"},
		{"a/x_test.go", "//go:build new\n\n" + plain, "test -tags setup,new ./...", ""},
		{"a/x_test.go", "//go:build !race\n\n" + plain, "test -race ./...", "builds"},
		{"a/x_test.go", plain, "test -run TestB ./...", "runs TestA"},
		{"a/x_test.go", plain, "test -run TestA/one ./...", "runs TestA"},
		{"a/x_test.go", plain, "test -skip ^TestA$ ./...", "runs TestA"},
		{"a/x_test.go", long, "test -short ./...", "runs TestA"},
		{"a/x_test.go", long, "test ./...", ""},
		{"bench/x_test.go", plain, "test ./...", "builds"},
		{"bench/x_test.go", plain, "-C bench test ./...", ""},
		{"internal/a/x_test.go", plain, "test ./...", "race detector"},
		{"internal/a/x_test.go", plain, "test -race ./...", ""},
	} {
		run := parseGoTest(t, ".", strings.Fields(c.command))
		got := strings.Join(notRun(parseTestFile(t, c.path, c.source), []goTest{run}), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("go %s, with %q in %s: got %q, want %q", c.command, c.source, c.path, got, c.want)
		}
	}
}
