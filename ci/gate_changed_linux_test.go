package ci_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// rowsOf returns the words of each line of a file in this directory, without comments.
func rowsOf(t *testing.T, name string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile(name)
	noError(t, err)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && line[0] != '#' {
			rows = append(rows, words)
		}
	}
	return rows
}

func TestChangesSelectTheirSteps(t *testing.T) {
	// The function stands in for git, so that the test also runs in a source archive.
	const script = `git() { case $1 in
			merge-base) [ "$3" = old ] && echo 0123456789 ;; diff) printf '%s\n' $CHANGED ;; ls-files) printf '%s\n' $NEW ;;
		esac; }; export -f git; ci/full --changed $ARGUMENTS --list 2>&1 || echo exit $?`
	const since = "== steps for the changes since 01234567: "
	all, _ := stepsOf(t, "ci/full")
	for _, c := range []struct{ arguments, changed, added, want string }{
		{"old", "", "", since + "none"},
		{"old", "CHANGELOG.md", "", since + "setup lint test"},
		{"old", "fuzz/a_test.go", "bench/b.go", since + "setup lint test examples mesh fuzz"},
		{"old", "CHANGELOG.md go.mod", "", since + strings.Join(all, " ")},
		{"typo", "", "", "ci/full: cannot compare with 'typo'; name the commit before your changes, as in --changed HEAD~3\nexit 64"},
	} {
		if got := shell(t, script, "ARGUMENTS="+c.arguments, "CHANGED="+c.changed, "NEW="+c.added); got != c.want+"\n" {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestEachStepCoversPathsThatExist(t *testing.T) {
	all, _ := stepsOf(t, "ci/full")
	var listed, prefixes []string
	for _, row := range rowsOf(t, "covers.txt") {
		listed, prefixes = append(listed, row[0]), append(prefixes, row[1:]...)
	}
	if listed = slices.Compact(listed); !slices.Equal(listed, all) {
		t.Errorf("ci/covers.txt has the steps %v, but ci/full has %v", listed, all)
	}
	shell(t, "ls -d "+strings.Join(prefixes, "* ")+"*")
}

// selectedBy returns those of the runs that ci/full --changed makes after a change to the file.
func selectedBy(file testFile, covers [][]string, commands map[string][]string, runs []goTest) []goTest {
	var chosen []string
	known := false
	for _, row := range covers {
		named := slices.ContainsFunc(row[1:], func(prefix string) bool { return strings.HasPrefix(file.path, prefix) })
		if known = known || named; named || slices.Contains(row, "*") {
			chosen = append(chosen, commands[row[0]]...)
		}
	}
	return slices.DeleteFunc(slices.Clone(runs), func(run goTest) bool { return known && !slices.Contains(chosen, run.step) })
}
