package ci_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const promisesPage = "docs/internals/promises.md"

var namedProperty = regexp.MustCompile("`([A-Z][A-Za-z]+)`")

// Every promise must name a property or a test, and every such name must exist.
func TestPromisesNameChecksThatExist(t *testing.T) {
	rows := tableRows(markdownPages(t, os.DirFS(".."))[promisesPage], "Promise")
	if len(rows) < 50 {
		t.Errorf("found only %d promises; has the format of the page changed?", len(rows))
	}
	for _, problem := range promiseProblems(t, rows) {
		t.Errorf("%s %s", promisesPage, problem)
	}
}

func TestAWrongPromiseIsFound(t *testing.T) {
	got := promiseProblems(t, []string{
		"| a | `WriteAhead`, `ci: TestManualLinks` |", "| b | `Gone` |", "| c | `ci: TestManualLinks, TestGone` |", "| `Durable` | none |",
	})
	want := []string{
		"names the property Gone, which does not exist",
		"names TestGone in ci, which does not exist",
		"names no check for \"`Durable`\"",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func promiseProblems(t *testing.T, rows []string) (problems []string) {
	t.Helper()
	declared, err := os.ReadFile("../sim/check/check.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		_, checks, _ := strings.Cut(row, " | ")
		properties, tests := namedProperty.FindAllStringSubmatch(checks, -1), namedTests.FindAllStringSubmatch(checks, -1)
		if len(properties)+len(tests) == 0 {
			problems = append(problems, fmt.Sprintf("names no check for %q", firstCell(row)))
		}
		for _, match := range properties {
			if !strings.Contains(string(declared), fmt.Sprintf("Property = %q", match[1])) {
				problems = append(problems, fmt.Sprintf("names the property %s, which does not exist", match[1]))
			}
		}
		if len(tests) > 0 {
			problems = append(problems, claimProblems(t, []string{row}, []string{row})...)
		}
	}
	return problems
}
