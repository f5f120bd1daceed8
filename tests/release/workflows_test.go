//go:build setup

package release_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/system/buildinfo"
)

func TestATagMustMatchTheSource(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "../../ci/release", "--check-tag", "v0.3.0").CombinedOutput()
	advice := regexp.MustCompile(`use the tag (v\d+\.\d+\.\d+),`).FindSubmatch(out)
	if err == nil || advice == nil {
		t.Fatalf("an old tag gives the error %v and the output %q", err, out)
	}
	run(t, "../..", "ci/release", "--check-tag", string(advice[1]))
}

func TestATagNeedsTheSameVersionInTheChart(t *testing.T) {
	tree, tag := t.TempDir(), "v"+buildinfo.Number
	run(t, "../..", "cp", "--parents", "ci/release", "internal/system/buildinfo/buildinfo.go", "adapters/controller/go.mod", "deploy/helm/Chart.yaml", tree)
	run(t, tree, "ci/release", "--check-tag", tag)
	run(t, tree, "sed", "-i", "s/^version: .*/version: 0.3.0/", "deploy/helm/Chart.yaml")
	out, err := exec.CommandContext(t.Context(), tree+"/ci/release", "--check-tag", tag).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Chart.yaml must have the version "+buildinfo.Number) {
		t.Errorf("an old chart gives the error %v and the output %q", err, out)
	}
}
