package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The prefix of a file's name says which part of the simulator it belongs to.
func TestPartsStaySeparate(t *testing.T) {
	rules := []struct {
		prefix string
		inside bool // the rule is for the files with the prefix, not for all others
		banned *regexp.Regexp
		why    string
	}{
		{"checks", true, regexp.MustCompile(`\.(rng|Rand)\b|\bw\.(After|At|Source)\(|\.(Send|Kill|Pause|receive|act|submit)\(`),
			"a check must not change the run"},
		{"sla", false, regexp.MustCompile(`\b(slaRun|sdkClient|Deployment)\b`), "the world knows the SLA study only as a driver"},
	}
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rules {
			found := r.banned.Find(text)
			if found != nil && strings.HasPrefix(file, r.prefix) == r.inside && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s uses %s, but %s", file, found, r.why)
			}
		}
	}
}
