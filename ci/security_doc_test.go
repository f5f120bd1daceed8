package ci_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const securityTestsPage = "docs/internals/security-tests.md"

// namedTests matches the way that page names tests: a directory, then the names of tests in it.
var namedTests = regexp.MustCompile("`([a-z][a-z0-9/]*): ((?:(?:Test|Fuzz)[A-Za-z0-9_]+(?:, )?)+)`")

// Every defence and limit in the manual must have a test, and that test must exist.
func TestSecurityNamesTestsThatExist(t *testing.T) {
	pages := markdownPages(t, os.DirFS(".."))
	claims := tableRows(pages["docs/operate/security.md"]+"\n"+pages["docs/reference/limits.md"], "Attempt", "Limit")
	if len(claims) < 50 {
		t.Errorf("found only %d defences and limits; has the format of the pages changed?", len(claims))
	}
	for _, problem := range claimProblems(t, claims, tableRows(pages[securityTestsPage], "Attempt", "Limit")) {
		t.Errorf("%s %s", securityTestsPage, problem)
	}
}

func TestSecurityTestsAreChecked(t *testing.T) {
	got := claimProblems(t, []string{"a | 1", "b | 2", "c | 3", "d | 4"},
		[]string{"a | `ci: TestManualLinks`", "b | `ci: TestGone`", "c | none", "e | `ci: TestManualLinks`"})
	want := []string{
		"names TestGone in ci, which does not exist",
		`has a row for "e", which is not a defence or a limit`,
		`names no test for "c"`,
		`names no test for "d"`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// claimProblems compares the rows that claim a defence or limit with the rows that name tests. Their first cells must match.
func claimProblems(t *testing.T, claims, evidence []string) (problems []string) {
	t.Helper()
	sources, tested := map[string]string{}, map[string]bool{}
	for _, row := range evidence {
		claim := firstCell(row)
		if !slices.ContainsFunc(claims, func(c string) bool { return firstCell(c) == claim }) {
			problems = append(problems, fmt.Sprintf("has a row for %q, which is not a defence or a limit", claim))
		}
		for _, match := range namedTests.FindAllStringSubmatch(row, -1) {
			tested[claim] = true
			folder := match[1]
			if _, read := sources[folder]; !read {
				sources[folder] = testsIn(t, folder)
			}
			for name := range strings.SplitSeq(match[2], ", ") {
				if !strings.Contains(sources[folder], "\nfunc "+name+"(") {
					problems = append(problems, fmt.Sprintf("names %s in %s, which does not exist", name, folder))
				}
			}
		}
	}
	for _, row := range claims {
		if !tested[firstCell(row)] {
			problems = append(problems, fmt.Sprintf("names no test for %q", firstCell(row)))
		}
	}
	return problems
}

// tableRows returns the rows of the tables whose first column has one of the headings.
func tableRows(page string, headings ...string) (rows []string) {
	for block := range strings.SplitSeq(page, "\n\n") {
		if lines := strings.Split(strings.TrimSpace(block), "\n"); len(lines) > 2 && slices.Contains(headings, firstCell(lines[0])) {
			rows = append(rows, lines[2:]...)
		}
	}
	return rows
}

func firstCell(row string) string {
	cell, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " | ")
	return cell
}

func testsIn(t *testing.T, folder string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", folder, "*_test.go"))
	if err != nil || len(files) == 0 {
		t.Errorf("a page names tests of %s, which has none (%v)", folder, err)
	}
	var all strings.Builder
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(data)
	}
	return all.String()
}
