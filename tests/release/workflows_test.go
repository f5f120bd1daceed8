//go:build setup

package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// actionlint checks the files that a pattern matches. It does not call optional linters, so that every machine gets
// the same result.
func actionlint(t *testing.T, pattern string) (findings string, err error) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no workflow matches %s: %v", pattern, err)
	}
	out, err := exec.CommandContext(t.Context(), "actionlint", append([]string{"-shellcheck=", "-pyflakes="}, files...)...).CombinedOutput()
	return string(out), err
}

func TestWorkflowsPassActionlint(t *testing.T) {
	if findings, err := actionlint(t, "../../.github/workflows/*"); err != nil {
		t.Errorf("actionlint, which ci/setup installs: %v\n%s", err, findings)
	}
}

func TestABrokenWorkflowIsFound(t *testing.T) {
	workflow, err := os.ReadFile("../../.github/workflows/gate.yml")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "gate.yml")
	if err := os.WriteFile(path, []byte(strings.Replace(string(workflow), "fetch-depth", "fetch-dept", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if findings, err := actionlint(t, path); err == nil || !strings.Contains(findings, `"fetch-dept"`) {
		t.Errorf("a misspelled input gives the error %v and the findings:\n%s", err, findings)
	}
}

func TestATagMustMatchTheSource(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "../../ci/release", "--check-tag", "v0.3.0").CombinedOutput()
	advice := regexp.MustCompile(`use the tag (v\d+\.\d+\.\d+),`).FindSubmatch(out)
	if err == nil || advice == nil {
		t.Fatalf("an old tag gives the error %v and the output %q", err, out)
	}
	run(t, "../..", "ci/release", "--check-tag", string(advice[1]))
}
