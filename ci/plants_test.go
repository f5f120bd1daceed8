package ci_test

import (
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// make build leaves the injected bugs out if one of them is stale, so this test must report it.
func TestInjectedBugsFitTheSource(t *testing.T) {
	swarm, err := filepath.Glob("../tests/swarm/bugs/*.plant")
	if err != nil || len(swarm) == 0 {
		t.Fatalf("found no injected bugs of the swarm: %v", err)
	}
	report(t, staleBugs(t, swarm, "-only=false"))
}

func TestAStaleInjectedBugIsFound(t *testing.T) {
	for diff, want := range map[string]string{
		"-\tremoved()\n":                  "stale.plant:4: its old lines",
		" func Press() {\n+\trenamed()\n": "stale.plant:5: undefined: renamed",
	} {
		file := filepath.Join(t.TempDir(), "stale.plant")
		if err := os.WriteFile(file, []byte("It is stale.\n\n--- ci/testdata/lamp/lamp.go\n"+diff), 0o600); err != nil {
			t.Fatal(err)
		}
		wantProblem(t, staleBugs(t, []string{file}, "-only"), want)
	}
}

// staleBugs adds injected bugs to the source, and returns what does not fit. It checks types, because compiling takes a minute.
func staleBugs(t *testing.T, files []string, weaveFlag string) []string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("go", append([]string{"run", "../sim/plants/weave", weaveFlag, dir}, files...)...).CombinedOutput(); err != nil {
		return []string{string(out) + err.Error()}
	}
	var overlay struct{ Replace map[string]string }
	list := filepath.Join(dir, "overlay.json")
	data, err := os.ReadFile(list)
	if err = cmp.Or(err, json.Unmarshal(data, &overlay)); err != nil {
		t.Fatal(err)
	}
	changed := map[string]bool{}
	for file := range overlay.Replace {
		changed[filepath.Dir(file)] = true
	}
	packages := listPackages(t, append([]string{"-deps", "-overlay", list}, slices.Sorted(maps.Keys(changed))...)...)
	var libraries []string
	for _, p := range packages {
		if !ours(p.ImportPath) && !strings.HasPrefix(p.ImportPath, "vendor/") {
			libraries = append(libraries, p.ImportPath)
		}
	}
	tree := overlaidTree{loader: newLoader(t, libraries...), replace: overlay.Replace, checked: map[string]*types.Package{}}
	for _, p := range packages { // a package follows its dependencies
		if ours(p.ImportPath) {
			tree.add(p, changed[p.Dir])
		}
	}
	return tree.problems
}

// overlaidTree type-checks the module's packages with some files replaced.
type overlaidTree struct {
	*loader
	replace  map[string]string
	checked  map[string]*types.Package
	problems []string
}

func (o *overlaidTree) Import(path string) (*types.Package, error) {
	if p := o.checked[path]; p != nil {
		return p, nil
	}
	return o.importer.Import(path)
}

func (o *overlaidTree) add(p listed, withBodies bool) {
	config := types.Config{Importer: o, IgnoreFuncBodies: !withBodies, Error: func(err error) { o.problems = append(o.problems, err.Error()) }}
	var files []*ast.File
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		if file, err := parser.ParseFile(o.fset, cmp.Or(o.replace[path], path), nil, parser.SkipObjectResolution); err != nil {
			config.Error(err)
		} else {
			files = append(files, file)
		}
	}
	o.checked[p.ImportPath], _ = config.Check(p.ImportPath, o.fset, files, nil) // config.Error gets every error
}
