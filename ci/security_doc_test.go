package ci_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// namedTests matches the way docs/operate/security.md names tests: a directory, then the names of tests in it.
var namedTests = regexp.MustCompile("`([a-z][a-z0-9/]*): ((?:(?:Test|Fuzz)[A-Za-z0-9_]+(?:, )?)+)`")

// Every defence and limit in docs/operate/security.md must name a test, and that test must exist.
func TestSecurityNamesTestsThatExist(t *testing.T) {
	data, err := os.ReadFile("../docs/operate/security.md")
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{}
	for _, match := range namedTests.FindAllStringSubmatch(string(data), -1) {
		folder := match[1]
		if _, read := sources[folder]; !read {
			sources[folder] = testsIn(t, folder)
		}
		for name := range strings.SplitSeq(match[2], ", ") {
			if !strings.Contains(sources[folder], "\nfunc "+name+"(") {
				t.Errorf("docs/operate/security.md names %s in %s, which does not exist", name, folder)
			}
		}
	}
	rows := 0
	for block := range strings.SplitSeq(string(data), "\n\n") {
		lines := strings.Split(strings.TrimSpace(block), "\n")
		if !strings.HasSuffix(lines[0], "| Tests") {
			continue
		}
		for _, row := range lines[2:] {
			if rows++; !namedTests.MatchString(row) {
				t.Errorf("docs/operate/security.md names no test for %q", row)
			}
		}
	}
	if rows < 50 {
		t.Errorf("found only %d table rows with tests; has the format of the page changed?", rows)
	}
}

func testsIn(t *testing.T, folder string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", folder, "*_test.go"))
	if err != nil || len(files) == 0 {
		t.Errorf("docs/operate/security.md names tests of %s, which has none (%v)", folder, err)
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
