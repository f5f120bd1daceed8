package ci_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
)

// outsideGate lists the test files that even ci/full does not run, each with the make target that does.
var outsideGate = map[string]string{
	"adapters/raftlog/power_linux_test.go": "make chaos",      // needs loop devices
	"tests/cluster/image_test.go":          "make test-image", // needs a Docker engine
}

// Beyond the tests of make test and make test-slow, .ci/run must run all tests of these directories.
var (
	inGate      = []string{"tests/compat", "adapters/stores/postgres", "adapters/fence/sqlfence", "adapters/fence/pgxfence", "internal/storage/sqlguard"}
	racedInGate = []string{"adapters/client", "adapters/host"}
)

// ci/full must run every test, also with --changed after a change to its file, and .ci/run its share of them.
// The log lists the commands that run each test: go test -v -run TestTheGateRunsEveryTest ./ci
func TestTheGateRunsEveryTest(t *testing.T) {
	gate, full := goTestsOf(t, commandsOf(t, ".ci/run")...), goTestsOf(t, commandsOf(t, "ci/full")...)
	raced := map[string]int{}
	covers := rowsOf(t, "covers.txt")
	_, commands := stepsOf(t, "ci/full")
	for _, file := range testFiles(t) {
		runs := selectedBy(file, covers, commands, full)
		if step, outside := outsideGate[file.path]; outside {
			runs = goTestsOf(t, step)
		}
		for _, problem := range notRun(file, runs) {
			t.Errorf("ci/full, with the steps that ci/covers.txt selects: %s", problem)
		}
		for _, test := range file.tests {
			byGate, byFull := runsOf(gate, file, test), runsOf(runs, file, test)
			t.Logf("%s %s: .ci/run %v, ci/full %v", file.path, test.name, byGate, byFull)
			dir := path.Dir(file.path)
			wantRace := slices.Contains(racedInGate, dir) && file.matches("race")
			if anyRaced(byFull) {
				raced[dir]++
			}
			switch {
			case len(byGate) == 0 && (needsOnlyGo(file, test) || slices.Contains(inGate, dir)):
				t.Errorf(".ci/run does not run %s of %s", test.name, file.path)
			case wantRace && !(anyRaced(byGate) && anyRaced(byFull)):
				t.Errorf("both .ci/run and ci/full must run %s of %s under the race detector", test.name, file.path)
			}
		}
	}
	for dir, least := range map[string]int{"tests/direct": 10, "tests/swarm": 1} {
		if raced[dir] < least {
			t.Errorf("ci/full runs %d tests of %s under the race detector, want at least %d", raced[dir], dir, least)
		}
	}
}

func runsOf(runs []goTest, file testFile, test testFunc) []goTest {
	return slices.DeleteFunc(slices.Clone(runs), func(run goTest) bool { return !run.runs(file, test) })
}

func anyRaced(runs []goTest) bool {
	return slices.ContainsFunc(runs, func(run goTest) bool { return run.race })
}

func needsOnlyGo(file testFile, test testFunc) bool {
	simulator := strings.HasPrefix(file.path, "sim/") || strings.HasPrefix(file.path, "cmd/simrun/")
	return file.module == "." && file.matches() && !simulator && !test.long
}

// acceptanceTests show one leader for each scope, fencing, failover, the downgrade and the CLI on real clusters.
var acceptanceTests = []string{
	"TestDevClusterTellsTheSameEverywhere", "TestPausedLeaderIsFencedOff", "TestKilledLeadersAreSucceeded", "TestAStreamDowngradesToHTTP2",
}

// Users run make test without the rest of the gate.
func TestMakeTestLeavesOutOnlyTheSimulatorAndSlowTests(t *testing.T) {
	runs, slow, missing := goTestsOf(t, "make test"), rowsOf(t, "slow-tests.txt"), slices.Clone(acceptanceTests)
	stale := slices.Clone(slow)
	for _, file := range testFiles(t) {
		for _, test := range file.tests {
			if !needsOnlyGo(file, test) {
				continue
			}
			lists := func(row []string) bool {
				return row[0] == path.Dir(file.path) && (len(row) == 1 || row[1] == test.name)
			}
			stale = slices.DeleteFunc(stale, lists)
			if len(runsOf(runs, file, test)) > 0 {
				missing = slices.DeleteFunc(missing, func(name string) bool { return name == test.name })
			} else if !slices.ContainsFunc(slow, lists) {
				t.Errorf("make test does not run %s of %s; rename it if ci/slow-tests.txt has that name for another package", test.name, file.path)
			}
		}
	}
	if len(stale) > 0 {
		t.Errorf("ci/slow-tests.txt lists %v, which do not exist", stale)
	}
	if len(missing) > 0 {
		t.Errorf("make test must run %v", missing)
	}
}

// notRun reports the parts of a test file that none of the commands runs.
func notRun(file testFile, runs []goTest) (problems []string) {
	if !slices.ContainsFunc(runs, func(run goTest) bool { return run.builds(file) }) {
		return []string{fmt.Sprintf("no step builds %s: check its build tags and the lists of packages", file.path)}
	}
	concurrent := strings.HasPrefix(file.path, "adapters/") || strings.HasPrefix(file.path, "internal/")
	needsRace := concurrent && outsideGate[file.path] == "" && file.matches("setup", "race")
	for _, test := range file.tests {
		switch {
		case !slices.ContainsFunc(runs, func(run goTest) bool { return run.runs(file, test) }):
			problems = append(problems, fmt.Sprintf("no step runs %s of %s: check -run, -skip and -short", test.name, file.path))
		case needsRace && !slices.ContainsFunc(runs, func(run goTest) bool { return run.race && run.runs(file, test) }):
			problems = append(problems, fmt.Sprintf("no step runs %s of %s under the race detector", test.name, file.path))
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
