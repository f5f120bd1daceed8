//go:build compat

package compat_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A source is the last release or the working tree, with everything that this run has built from it.
type source struct {
	name   string // the version of a release
	commit string
	dir    string // the source code
	out    string // build results

	built sync.Map // from the name of a build result to its func() error
}

// once returns the path of a build result. The first caller builds it, and the others wait for that.
func (s *source) once(t *testing.T, name string, build func(path string) error) string {
	t.Helper()
	path := filepath.Join(s.out, name)
	result, _ := s.built.LoadOrStore(name, sync.OnceValue(func() error { return build(path) }))
	must(t, result.(func() error)())
	return path
}

// program returns the path of leaderd or omnirelay, or of member or app in testdata. The first call builds all four, because
// a build in the middle of a test would keep a node down for minutes.
func (s *source) program(t *testing.T, name string) string {
	t.Helper()
	for _, each := range []string{"leaderd", "omnirelay", "member", "app"} {
		s.tool(t, each)
	}
	return s.tool(t, name)
}

// addedFiles are the files in testdata that each program gets. Those in testdata/probe do nothing unless [source.probe]
// sets their environment variable. Only the working tree gets a file named unreleased.go.
var addedFiles = map[string][]string{
	"leaderd": {"probe/commands.go", "probe/settings.go"}, "omnirelay": {"probe/commands.go"}, "simrun": {"probe/commands.go"},
	"member": {"member/main.go"}, "app": {"app/main.go"}, "player": {"player/player.go", "player/unreleased.go"},
	"marks": {"marks/main.go"}, "guards": {"guards/main.go"}, "drain": {"drain/main.go"},
}

// tool builds one program of [addedFiles] and returns its path.
func (s *source) tool(t *testing.T, name string) string {
	t.Helper()
	return s.once(t, name, func(path string) error {
		files := map[string]string{}
		for _, file := range addedFiles[name] {
			if s != today && filepath.Base(file) == "unreleased.go" {
				continue
			}
			files[filepath.Join(s.dir, "cmd", name, "added_"+filepath.Base(file))] = filepath.Join(today.dir, "tests/compat/testdata", file)
		}
		return s.keep(path, slices.Sorted(maps.Values(files)), func(target string) error {
			overlay := path + ".json"
			if err := writeOverlay(overlay, files); err != nil {
				return err
			}
			// Unlike go build, go run keeps the linked program in the build cache. It yields to the tests that hold real leases.
			_, err := run(s.dir, "nice", "go", "run", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-exec", "cp", "./cmd/"+name, target)
			return err
		})
	})
}

// nodePackage returns the directory of the built Node.js package, as the source's own script and tools build it.
func (s *source) nodePackage(t *testing.T) string {
	t.Helper()
	built := s.once(t, "node", func(path string) error {
		return s.keep(path, nil, func(dir string) error {
			_, err := run(s.dir, "sh", "-c", `ci/clients-node build "$0" && tar -C "$0" -xzf "$0"/*.tgz`, dir)
			return err
		})
	})
	return filepath.Join(built, "package")
}

// nodeTools returns the directory whose node_modules holds the frameworks that the Node.js package is tested with.
func (s *source) nodeTools(t *testing.T) string {
	t.Helper()
	return s.once(t, "node-tools", func(path string) error {
		dir, err := run(s.dir, "ci/clients-node", "tools")
		if err != nil {
			return err
		}
		return os.Symlink(strings.TrimSpace(dir), path)
	})
}

// writeOverlay writes a file for go build -overlay. The keys of files are the paths at which the values appear.
func writeOverlay(path string, files map[string]string) error {
	data, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// probe returns the lines that a file in testdata/probe prints from inside a program.
func (s *source) probe(t *testing.T, program, topic string) []string {
	t.Helper()
	lines := contentLines(mustRun(t, s.out, "env", "LEADERSHIP_COMPAT_PROBE="+topic, s.tool(t, program)))
	if len(lines) == 0 {
		t.Fatalf("%s of %s lists no %s", program, s.name, topic)
	}
	return lines
}

// sourceOf returns a source that has only these files, for testing a check.
func sourceOf(t *testing.T, files map[string]string) *source {
	t.Helper()
	s := &source{name: "sample", dir: t.TempDir(), out: t.TempDir()}
	for name, content := range files {
		writeFile(t, filepath.Join(s.dir, name), content)
	}
	return s
}
