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

// TestGoAPI compares every package that another module can import. With -short, it compares only the newest release,
// which has passed the same comparison with all earlier ones.
func TestGoAPI(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		skipUnlessLive(t, r)
		report(t, r, checkGo, slices.DeleteFunc(goAPIChanges(t, r, today), raisesProtocol))
	})
}

// raisesProtocol reports whether a change is the rise of the protocol version, which every new replicated rule needs.
func raisesProtocol(change string) bool {
	var from, to int
	_, err := fmt.Sscanf(change, "core/registry.ProtocolVersion: value changed from %d to %d", &from, &to)
	return err == nil && to > from
}

// goAPIChanges returns the incompatible changes that apidiff finds.
func goAPIChanges(t *testing.T, released, current *source) (changes []string) {
	t.Helper()
	tool := filepath.Join(today.dir, "tools/compat")
	apidiff := today.once(t, "apidiff", func(path string) error {
		_, err := run(tool, "go", "build", "-trimpath", "-ldflags=-s", "-o", path, "tool")
		return err
	})
	exports := func(s *source) string {
		return s.once(t, "exports", func(path string) error {
			return s.keep(path, []string{filepath.Join(tool, "go.mod"), "goapi_test.go"}, func(path string) error {
				// The flags match those of the other builds, so that both use the same entries of the build cache.
				_, err := run(s.dir, "nice", "env", "GOFLAGS=-trimpath -buildvcs=false", apidiff, "-m", "-w", path, module)
				return err
			})
		})
	}
	for _, line := range contentLines(mustRun(t, ".", apidiff, "-m", "-incompatible", exports(released), exports(current))) {
		// Other lines are notes about a change that is listed as well.
		if change, ok := strings.CutPrefix(line, "- "); ok {
			changes = append(changes, strings.NewReplacer(module+"/", "", "./", "").Replace(change))
		}
	}
	// apidiff also reports commands and packages that have only tests, which nobody can import.
	const unimportable = `{{if or (not .GoFiles) (eq .Name "main")}}{{.ImportPath}}{{end}}`
	for _, path := range contentLines(mustRun(t, released.dir, "go", "list", "-f", unimportable, "./...")) {
		path = strings.TrimPrefix(path, module+"/")
		changes = slices.DeleteFunc(changes, func(change string) bool {
			return change == "package "+path+": removed" || strings.HasPrefix(change, path+".")
		})
	}
	slices.Sort(changes)
	return changes
}

func TestGoAPICheckFindsBreaks(t *testing.T) {
	t.Parallel()
	version := func(code string) *source {
		return sourceOf(t, map[string]string{"go.mod": "module " + module + "\ngo 1.26\n", "p/p.go": "package p\n" + code})
	}
	released := version("func F() {}\nfunc G(int) {}\ntype I interface{ A() }\ntype S struct{ N int }")
	current := version("func New() {}\nfunc G(string) {}\ntype I interface{ A(); B() }\ntype S struct{ N int; L []int }")
	wantLines(t, goAPIChanges(t, released, current),
		"p.F: removed", "p.G: changed from func(int) to func(string)", "p.I.B: added", "p.S: old is comparable, new is not")
	if raisesProtocol("core/registry.ProtocolVersion: value changed from 4 to 3") || raisesProtocol("core/registry.ProtocolVersion: removed") {
		t.Error("only a higher protocol version is compatible")
	}
}

// sourceOf returns a source that has only these files, for testing a check.
func sourceOf(t *testing.T, files map[string]string) *source {
	t.Helper()
	s := &source{name: "sample", dir: t.TempDir(), out: t.TempDir()}
	for name, content := range files {
		path := filepath.Join(s.dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte(content), 0o600))
	}
	return s
}
