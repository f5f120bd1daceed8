//go:build compat

// Package compat_test checks that programs and stored data of every release work with the working tree.
// Run it with ci/compat, which provides its tools. The promises are in docs/reference/compatibility.md.
//
// The tests build each release from git history, and compare these subjects as far as the release has them:
//
//   - Names: the Go API, protobuf schemas and field numbers, commands, flags, settings, HTTP routes, JSON fields, metrics,
//     and the exports, arguments and options of the Python and Node.js packages.
//   - SQL migrations: released files must never change. New files are allowed.
//   - Stored data: data directories, backups, a registry in each store and in direct mode, and the marks of the guards.
//   - Upgrades: a rolling upgrade and a rollback, or for 0.1 the import; an upgrade of a program that embeds a node; and
//     copies of both versions in one direct-mode registry.
//   - Programs: the release's SDK, CLI, members and witness against current nodes, its examples against current packages,
//     and jobs that one version completes and the other skips.
//   - Outcomes: a name can stay while its meaning changes, so TestOutcomes repeats the scenarios in testdata/outcomes.
//
// TestFaults uses the same builds to run the clients under faults; see docs/internals/checks.md.
//
// With -short, the tests still open the fixtures of every release, and compare its names outside the Go API. The Go API, upgrades,
// programs and outcomes then cover only the newest release, on raft and PostgreSQL.
package compat_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/omnirelay/leadership"

var (
	today    *source   // the working tree
	releases []*source // oldest first
)

func TestMain(m *testing.M) {
	work, err := os.MkdirTemp("", "leadership-compat-")
	if err == nil {
		err = loadSources(work)
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, "compat:", err)
	}
	os.RemoveAll(work)
	os.Exit(code)
}

// loadSources unpacks every release of releases.txt below the directory work.
func loadSources(work string) error {
	root, err := filepath.Abs("../..")
	if err != nil {
		return err
	}
	today = &source{name: "working-tree", dir: root, out: filepath.Join(work, "working-tree")}
	list, err := os.ReadFile("releases.txt")
	if err != nil {
		return err
	}
	for _, line := range contentLines(string(list)) {
		r := &source{}
		if _, err := fmt.Sscanf(line, "%s %s %d %s", &r.name, &r.commit, &r.format, &r.protocol); err != nil {
			return fmt.Errorf("releases.txt: invalid line %q: want a version, a commit, a format number and a protocol number", line)
		}
		r.out = filepath.Join(work, r.name)
		r.dir = filepath.Join(r.out, "src")
		if err := unpackRelease(root, r.commit, r.dir); err != nil {
			return err
		}
		releases = append(releases, r)
	}
	return os.Mkdir(today.out, 0o700)
}

// unpackRelease writes the files of a commit in the repository to dir.
func unpackRelease(repository, commit, dir string) error {
	if _, err := run(repository, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		return fmt.Errorf("the released commit %s is not in the git history of %s: these checks need a full clone; "+
			"in a shallow clone, run `git fetch --unshallow --tags`: %w", commit, repository, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	_, err := run(repository, "bash", "-o", "pipefail", "-c", `git archive "$0" | tar -x -C "$1"`, commit, dir)
	return err
}

// eachRelease runs check for all releases in parallel.
func eachRelease(t *testing.T, check func(t *testing.T, r *source)) {
	t.Helper()
	eachWhere(t, func(*source) bool { return true }, check)
}

// eachReadableRelease runs check in parallel for the releases whose data opens without leaderd import.
func eachReadableRelease(t *testing.T, check func(t *testing.T, r *source)) {
	t.Helper()
	eachWhere(t, func(r *source) bool { return r.format > importedFormat }, check)
}

func eachWhere(t *testing.T, selected func(*source) bool, check func(t *testing.T, r *source)) {
	t.Helper()
	t.Parallel()
	for _, r := range releases {
		if selected(r) {
			t.Run(r.name, func(t *testing.T) {
				t.Parallel()
				check(t, r)
			})
		}
	}
}

// run runs a program in dir and returns its standard output. An error includes both outputs.
func run(dir, program string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s%s", cmd, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func mustRun(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := run(dir, program, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return data
}

// contentLines returns the lines of text that are neither empty nor comments.
func contentLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestMissingHistoryIsExplained(t *testing.T) {
	clone := t.TempDir()
	mustRun(t, clone, "git", "init", "--quiet")
	err := unpackRelease(clone, releases[0].commit, t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Errorf("a clone without the release gives the error %v", err)
	}
}
