//go:build compat

// Package compat_test checks the two promises of docs/reference/compatibility.md. Run it with ci/compat, which provides its tools.
//
// Stored data of every release must open whole. The release's own programs wrote it into testdata/fixtures, together with
// what they read back; see [fixture].
//
// Only the last release is built from git history. The tests check that
//
//   - its examples and the programs of its manual compile and run against the working tree;
//   - its commands, flags, settings, metrics, routes and schemas still exist, unless its help texts hide them;
//   - its clients work with today's nodes;
//   - its nodes and copies work beside today's, in a rolling upgrade and a rollback.
//
// TestFaults uses the same builds to run the clients under faults; see docs/internals/checks.md.
//
// With -short, the tests still open every fixture and compare its contents. They then continue the stored work of a cluster on an
// external store only for the last release, share a registry in direct mode only on PostgreSQL, and leave out the demo and the
// example controller.
package compat_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/omnirelay/leadership"

var (
	today    *source   // the working tree
	released *source   // the last release
	releases []release // oldest first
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

// loadSources reads releases.txt, and unpacks the last release below the directory work.
func loadSources(work string) error {
	root, err := filepath.Abs("../..")
	if err != nil {
		return err
	}
	if releases, err = readReleases(); err != nil {
		return err
	}
	last, out := lastRelease(), filepath.Join(work, "released")
	today = &source{name: "working-tree", dir: root, out: filepath.Join(work, "working-tree")}
	released = &source{name: last.name, commit: last.commit, dir: filepath.Join(out, "src"), out: out}
	if err := unpackRelease(root, released.commit, released.dir); err != nil {
		return err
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

// writeFile also creates the file's directory.
func writeFile(t *testing.T, path, content string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(content), 0o600))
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

// missing returns the items of before that are not in now.
func missing(before, now []string) []string {
	return slices.DeleteFunc(slices.Clone(before), func(item string) bool { return slices.Contains(now, item) })
}

// wantKept checks that every item of a release is among those of the working tree.
func wantKept(t *testing.T, what string, before, now []string) {
	t.Helper()
	if len(before) == 0 {
		t.Fatalf("found no %s in the release", what)
	}
	if lost := missing(before, now); len(lost) > 0 {
		t.Errorf("the working tree lacks these %s of the release:\n%s", what, strings.Join(lost, "\n"))
	}
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMissingHistoryIsExplained(t *testing.T) {
	clone := t.TempDir()
	mustRun(t, clone, "git", "init", "--quiet")
	err := unpackRelease(clone, released.commit, t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Errorf("a clone without the release gives the error %v", err)
	}
}
