package ci_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const legacyPage = "internal/legacy/README.md"

var (
	quotedCode   = regexp.MustCompile("`([^`]+)`")
	releaseNames = regexp.MustCompile(`^\d+\.\d+(, \d+\.\d+)*$`)
)

func TestLegacyPageMatchesTheTree(t *testing.T) {
	report(t, legacyPageProblems(t, os.DirFS("..")))
}

// legacyPageProblems checks each row of the page, and lists the code for earlier releases that has no row.
func legacyPageProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	page, err := fs.ReadFile(tree, legacyPage)
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for row := range strings.Lines(string(page)) {
		if !strings.HasPrefix(row, "| ") || strings.HasPrefix(row, "| Code |") {
			continue
		}
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		if len(cells) != 4 || len(spansIn(cells[0])) == 0 || !releaseNames.MatchString(cells[1]) || len(spansIn(cells[3])) == 0 {
			problems = append(problems, fmt.Sprintf("%s: a row needs code, version numbers, a purpose and tests: %s", legacyPage, row))
			continue
		}
		listed = append(listed, spansIn(cells[0])...)
		for _, missing := range slices.Concat(absentPaths(tree, spansIn(cells[0])), absentTests(tree, spansIn(cells[3]))) {
			problems = append(problems, fmt.Sprintf("%s names %s, which does not exist", legacyPage, missing))
		}
	}
	for file := range ownImports(t, tree) {
		if (isUnder(file, "internal/legacy") || path.Base(file) == "deprecated.go") && !isUnder(file, listed...) {
			problems = append(problems, fmt.Sprintf("%s has no row for %s", legacyPage, file))
		}
	}
	return problems
}

func spansIn(cell string) (spans []string) {
	for _, match := range quotedCode.FindAllStringSubmatch(cell, -1) {
		spans = append(spans, match[1])
	}
	return spans
}

func absentPaths(tree fs.FS, paths []string) []string {
	return slices.DeleteFunc(paths, func(name string) bool {
		_, err := fs.Stat(tree, name)
		return err == nil
	})
}

// absentTests takes lists of the form "DIRECTORY: TestA, TestB".
func absentTests(tree fs.FS, lists []string) (absent []string) {
	for _, list := range lists {
		directory, names, _ := strings.Cut(list, ": ")
		var sources strings.Builder
		files, _ := fs.Glob(tree, directory+"/*_test.go") // after an error, the tests are reported as absent
		for _, file := range files {
			source, _ := fs.ReadFile(tree, file)
			sources.Write(source)
		}
		for name := range strings.SplitSeq(names, ", ") {
			if !strings.Contains(sources.String(), "\nfunc "+name+"(t *testing.T)") {
				absent = append(absent, name+" in "+directory)
			}
		}
	}
	return absent
}

func TestAWrongLegacyPageIsFound(t *testing.T) {
	const code, deprecated = "| `internal/legacy/a` | 0.1 | Reads. | `b: TestB` |\n", "| `b/deprecated.go` | 0.1, 0.2 | Names. | `b: TestB` |\n"
	for page, want := range map[string]string{
		code + deprecated: "",
		code:              "no row for b/deprecated.go",
		deprecated:        "no row for internal/legacy/a/a.go",
		code + deprecated + "| `b/gone.go` | 0.1 | Reads. | `b: TestB` |":   "b/gone.go, which does not exist",
		code + deprecated + "| `b` | 0.1 | Reads. | `b: TestB, TestGone` |": "TestGone in b, which does not exist",
		code + deprecated + "| `b` | 0.1 | Reads. | none |":                 "a row needs",
		code + deprecated + "| `b` | 1234abc | Reads. | `b: TestB` |":       "a row needs",
	} {
		wantProblem(t, legacyPageProblems(t, fstest.MapFS{
			legacyPage:               {Data: []byte(page)},
			"internal/legacy/a/a.go": {Data: []byte("package a")},
			"b/deprecated.go":        {Data: []byte("package b")},
			"b/b_test.go":            {Data: []byte("package b\nfunc TestB(t *testing.T) {}")},
		}), want)
	}
}
