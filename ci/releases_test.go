package ci_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	releaseList  = "tests/compat/releases.txt"
	fixtureDir   = "tests/compat/testdata/fixtures"
	releaseTable = "docs/reference/compatibility.md"
	versionFile  = "internal/system/buildinfo/buildinfo.go"
)

// storedCommits are the lines that must keep a commit, because it is part of stored data. No message shows them.
var storedCommits = map[string]string{"cmd/leaderd/internal/format1/postgres.go": "const keptPrefix = "}

var (
	releaseLine = regexp.MustCompile(`(?m)^(\d\S*) (\w+) (\d+) (\d+)$`)
	versionLine = regexp.MustCompile(`(?m)^const Number = "(\d+\.\d+\.\d+)"$`)
)

func TestReleasesAreNamedByNumber(t *testing.T) {
	for _, problem := range releaseProblems(t, os.DirFS("..")) {
		t.Error(problem)
	}
}

func TestReleaseNamesAreChecked(t *testing.T) {
	tree := fstest.MapFS{
		releaseList:    {Data: []byte("# Releases\n0.1 abc1234 1 3\n0.2 def5678 2 1\n")},
		releaseTable:   {Data: []byte("| 0.1 | `abc1234` | 1 | files | 3 |\n| 0.2 | `def5678` | 2 | files | 4 |\nSee abc1234.\n")},
		"cmd/main.go":  {Data: []byte("package main\nconst message = \"data of release abc1234\"\n")},
		"docs/page.md": {Data: []byte("Release 0.2\n")},
		versionFile:    {Data: []byte("const Number = \"0.3.0\"\n")},
		"bin/leaderd":  {Data: []byte("abc1234")},
	}
	want := []string{
		releaseTable + " lacks the row of release 0.2, with commit def5678, format 2 and protocol 1",
		releaseTable + " lacks a row for version 0.3.0",
		"cmd/main.go:2 names the commit abc1234; write 0.1",
		releaseTable + ":2 names the commit def5678; write 0.2",
		releaseTable + ":3 names the commit abc1234; write 0.1",
	}
	if got := releaseProblems(t, tree); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// releaseProblems lists the rows that the table of releases lacks, and all other lines that name a release's commit.
func releaseProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	files := textFiles(t, tree)
	releases := releaseLine.FindAllStringSubmatch(files[releaseList], -1)
	version := versionLine.FindStringSubmatch(files[versionFile])
	if len(releases) == 0 || version == nil {
		t.Fatalf("%s lists no release, or %s has no version number", releaseList, versionFile)
	}
	current := version[1]
	delete(files, releaseList)
	for _, r := range releases {
		row := regexp.MustCompile(fmt.Sprintf("(?m)^\\| %s \\| `%s` \\| %s \\|.*\\| %s \\|$", regexp.QuoteMeta(r[1]), r[2], r[3], r[4]))
		if !row.MatchString(files[releaseTable]) {
			problems = append(problems,
				fmt.Sprintf("%s lacks the row of release %s, with commit %s, format %s and protocol %s", releaseTable, r[1], r[2], r[3], r[4]))
		}
		files[releaseTable] = row.ReplaceAllString(files[releaseTable], "| "+r[1]+" |")
	}
	if !strings.Contains("\n"+files[releaseTable], "\n| "+strings.TrimSuffix(current, ".0")+" |") {
		problems = append(problems, fmt.Sprintf("%s lacks a row for version %s", releaseTable, current))
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		stored, hasStored := storedCommits[name]
		for i, line := range strings.Split(files[name], "\n") {
			for _, r := range releases {
				if strings.Contains(line, r[2]) && (!hasStored || !strings.HasPrefix(line, stored)) {
					problems = append(problems, fmt.Sprintf("%s:%d names the commit %s; write %s", name, i+1, r[2], r[1]))
				}
			}
		}
	}
	return problems
}

func TestEveryReleaseHasAFixtureOutsideTheModule(t *testing.T) {
	report(t, fixtureProblems(t, os.DirFS("..")))
}

func TestAMissingFixtureIsFound(t *testing.T) {
	for missing, want := range map[string]string{
		"": "", "0.1.tar.gz": "release 0.1 lacks a fixture", "0.2-schemas.tar.xz": "release 0.2 lacks a fixture", "go.mod": "users would download",
	} {
		tree := fstest.MapFS{releaseList: {Data: []byte("0.1 abc1234 1 3\n0.2 def5678 2 1\n")}, fixtureDir + "/go.mod": {}}
		for name := range strings.FieldsSeq("0.1.tar.gz 0.1-stores.tar.xz 0.1-guards.tar.xz 0.2.tar.gz 0.2-stores.tar.xz 0.2-guards.tar.xz 0.2-schemas.tar.xz") {
			tree[fixtureDir+"/"+name] = &fstest.MapFile{}
		}
		delete(tree, fixtureDir+"/"+missing)
		wantProblem(t, fixtureProblems(t, tree), want)
	}
}

// fixtureProblems lists the files that the directory of fixtures lacks.
func fixtureProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	list, err := fs.ReadFile(tree, releaseList)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range releaseLine.FindAllStringSubmatch(string(list), -1) {
		kinds := []string{".tar.gz", "-stores.tar.xz", "-guards.tar.xz"}
		if r[3] != "1" { // The schemas of format 1 are only imported.
			kinds = append(kinds, "-schemas.tar.xz")
		}
		for _, kind := range kinds {
			if _, err := fs.Stat(tree, fixtureDir+"/"+r[1]+kind); err != nil {
				problems = append(problems, fmt.Sprintf("release %s lacks a fixture: %v; restore it from git, or run ci/compat --write-fixtures for a new release", r[1], err))
			}
		}
	}
	if _, err := fs.Stat(tree, fixtureDir+"/go.mod"); err != nil {
		problems = append(problems, fmt.Sprintf("%v; restore it, or users would download the fixtures with the module", err))
	}
	return problems
}

// textFiles returns the text files of the source by their paths.
func textFiles(t *testing.T, tree fs.FS) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", ".tools", ".dev", "bin", "dist", "bench/out"}, name):
			return fs.SkipDir
		case entry.IsDir() && (entry.Name() == "node_modules" || name == "clients/node/dist"):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		data, err := fs.ReadFile(tree, name)
		if !bytes.Contains(data, []byte{0}) {
			files[name] = string(data)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
