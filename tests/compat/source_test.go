//go:build compat

package compat_test

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// A source is a release or the working tree, with everything that this run has built from it.
type source struct {
	name     string // the version of a release
	commit   string
	format   int // of the data that a release stores
	protocol string
	dir      string // the source code
	out      string // build results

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

// program returns the path of leaderd, omnirelay or simrun, or of a program in testdata: member, marks, app if
// the source has jobs, drain from [drainProtocol] on, or history for a release of the imported format.
func (s *source) program(t *testing.T, name string) string {
	t.Helper()
	s.once(t, "overlay.json", s.buildPrograms)
	return filepath.Join(s.bin(), name)
}

// bin is the directory of the programs.
func (s *source) bin() string { return filepath.Join(s.out, "bin") }

// buildPrograms writes an overlay file and builds all programs with it. The files in testdata/probe do nothing unless
// [source.probe] sets their environment variable.
func (s *source) buildPrograms(overlay string) error {
	added := map[string]string{
		"cmd/leaderd/probe_commands.go":   "probe/commands.go",
		"cmd/omnirelay/probe_commands.go": "probe/commands.go",
		"cmd/simrun/probe_commands.go":    "probe/commands.go",
		"cmd/leaderd/probe_settings.go":   "probe/settings.go",
		"cmd/member/main.go":              "member/main.go",
		"cmd/marks/main.go":               "marks/main.go",
	}
	if s.has("adapters/kubernetes") {
		added["cmd/leaderd/probe_routes.go"] = "probe/routes.go"
	}
	programs := []string{"./cmd/leaderd", "./cmd/omnirelay", "./cmd/simrun", "./cmd/member", "./cmd/marks"}
	if s.format == importedFormat {
		added["cmd/history/main.go"], programs = "history/main.go", append(programs, "./cmd/history")
	}
	if s.hasJobs() {
		added["cmd/app/main.go"], programs = "programs/0.3/app.go", append(programs, "./cmd/app")
	}
	if s.hasPlacement() {
		added["cmd/app/app04.go"] = "programs/0.4/app.go"
	}
	if s.hasProtocol(drainProtocol) {
		added["cmd/drain/main.go"], programs = "programs/0.6/drain.go", append(programs, "./cmd/drain")
	}
	files := map[string]string{}
	for path, file := range added {
		files[filepath.Join(s.dir, path)] = filepath.Join(today.dir, "tests/compat/testdata", file)
	}
	return s.keep(s.bin(), append(slices.Sorted(maps.Values(files)), "source_test.go"), func(bin string) error {
		if err := errors.Join(writeOverlay(overlay, files), os.MkdirAll(bin, 0o700)); err != nil {
			return err
		}
		for _, program := range programs {
			// Unlike go build, go run keeps the linked program in the build cache. It yields to the tests that hold real leases.
			target := filepath.Join(bin, filepath.Base(program))
			if _, err := run(s.dir, "nice", "go", "run", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-exec", "cp", program, target); err != nil {
				return err
			}
		}
		return nil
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
	dir, err := filepath.EvalSymlinks(filepath.Join(built, "package")) // names.mjs compares paths
	must(t, err)
	return dir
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
	lines := contentLines(mustRun(t, s.out, "env", "LEADERSHIP_COMPAT_PROBE="+topic, s.program(t, program)))
	if len(lines) == 0 {
		t.Fatalf("%s of %s lists no %s", program, s.name, topic)
	}
	return lines
}

func (s *source) has(path string) bool {
	_, err := os.Stat(filepath.Join(s.dir, path))
	return err == nil
}
