//go:build compat

package compat_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestPythonNames compares the exported names, their members, arguments, options and defaults.
func TestPythonNames(t *testing.T) {
	eachReleaseWithPlacement(t, func(t *testing.T, r *source) {
		compare(t, r, checkPython, func(t *testing.T, s *source) []string {
			return pythonNames(t, caller{source: s, language: pythonPackage}.library(t))
		})
	})
}

func pythonNames(t *testing.T, dir string) []string {
	t.Helper()
	return printedOnce(t, "python3", "testdata/probe/names.py", dir)
}

// TestNodeNames compares the exports of both module formats, and the members, arguments and options in the declarations.
func TestNodeNames(t *testing.T) {
	eachReleaseWithPlacement(t, func(t *testing.T, r *source) {
		compare(t, r, checkNode, func(t *testing.T, s *source) []string { return nodeNames(t, s.nodePackage(t)) })
	})
}

// nodeNames reads the built package in dir with the TypeScript compiler of the working tree.
func nodeNames(t *testing.T, dir string) []string {
	t.Helper()
	today.nodePackage(t) // installs the tools once
	tools := printedOnce(t, filepath.Join(today.dir, "ci/clients-node"), "tools")[0]
	return printedOnce(t, "node", "testdata/probe/names.mjs", dir, filepath.Join(tools, "node_modules"))
}

// TestNameChecksFindBreaks renames some words in copies of a release's packages.
func TestNameChecksFindBreaks(t *testing.T) {
	t.Parallel()
	r := releases[slices.IndexFunc(releases, (*source).hasPlacement)]
	wantFound := func(names func(dir string) []string, dir string, renames *strings.Replacer, want ...string) {
		t.Helper()
		changed := filepath.Join(t.TempDir(), filepath.Base(dir))
		must(t, os.CopyFS(changed, os.DirFS(dir)))
		for _, file := range contentLines(mustRun(t, ".", "find", changed, "-type", "f")) {
			must(t, os.WriteFile(file, []byte(renames.Replace(string(readFile(t, file)))), 0o600))
		}
		wantLines(t, missing(want, missing(names(dir), names(changed))))
	}
	wantFound(func(dir string) []string { return pythonNames(t, dir) }, caller{source: r, language: pythonPackage}.library(t),
		strings.NewReplacer("Superseded", "Late", "max_run_time", "limit", "patience: float = 5", "patience: float = 6", "self.headers", "self.fields"),
		"leadership.Superseded", "leadership.once takes max_run_time", "leadership.Lease.headers",
		"leadership.guard.WSGIGuard.__init__ has the default patience=5")
	wantFound(func(dir string) []string { return nodeNames(t, dir) }, r.nodePackage(t),
		strings.NewReplacer("Superseded", "Late", "maxRunTime", "limit", "options?: GuardOptions", "options: GuardOptions", "middleware<", "use<"),
		"import Superseded", "require Superseded", "once(3).maxRunTime", "Guard takes 1 arguments", "type Guard.middleware")
}

// packageMarks are the high-water marks that the guard of each package has stored in a fixture.
var packageMarks = map[string]uint64{"billing/eu": 7, "Billing/EU": 12, "shard/work/0": 1<<53 - 2}

func packageMarksDir(l language) string { return "marks-" + string(l) }

// writePackageMarks lets the guards of r's packages store their marks below dir, and returns the names of their directories.
func writePackageMarks(t *testing.T, r *source, dir string) (names []string) {
	t.Helper()
	for _, p := range r.callers(pythonPackage, nodePackage) {
		p.wantAdmission(t, dir, -1, "admitted")
		p.wantAdmission(t, dir, 0, "admitted")
		names = append(names, packageMarksDir(p.language))
	}
	return names
}

// wantAdmission presents each of [packageMarks], plus offset, to a package's guard on its directory below dir.
func (p caller) wantAdmission(t *testing.T, dir string, offset int64, want string) {
	t.Helper()
	line := map[language][]string{
		pythonPackage: {"python3", "testdata/programs/0.4/marks.py"}, nodePackage: {"node", "testdata/programs/0.4/marks.mjs"},
	}[p.language]
	line = append(line, p.library(t), filepath.Join(dir, packageMarksDir(p.language)))
	for scope, mark := range packageMarks {
		line = append(line, fmt.Sprintf("%s=%d", scope, int64(mark)+offset))
	}
	wantLines(t, contentLines(mustRun(t, ".", line[0], line[1:]...)), slices.Repeat([]string{want}, len(packageMarks))...)
}

// TestPackageMarksOpenWhole ends with the release's guard, which shares the directory during a rolling deployment.
func TestPackageMarksOpenWhole(t *testing.T) {
	eachReleaseWithPlacement(t, func(t *testing.T, r *source) {
		dir := t.TempDir()
		unpackFixture(t, r, dir)
		for _, current := range today.callers(pythonPackage, nodePackage) {
			current.wantAdmission(t, dir, -1, "stale")
			current.wantAdmission(t, dir, 0, "admitted")
			current.wantAdmission(t, dir, 1, "admitted")
			released := caller{source: r, language: current.language}
			released.wantAdmission(t, dir, 0, "stale")
			released.wantAdmission(t, dir, 1, "admitted")
		}
	})
}
