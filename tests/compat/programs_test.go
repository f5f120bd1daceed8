//go:build compat

package compat_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/localcluster"
	"github.com/omnirelay/leadership/adapters/storeserver"
	"github.com/omnirelay/leadership/adapters/transport"
)

// TestProgramsOfTheManual compiles the code from released manuals against the working tree, and runs its tests.
func TestProgramsOfTheManual(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, localcluster.Settings{})
	must(t, c.local.Admit("billing-1", transport.Identity{Kind: transport.KindMember, Name: "billing-1"}))
	c.start(today)
	c.declare("billing/eu", "billing/nightly")
	mustRun(t, ".", "env",
		"COMPAT_NODE="+c.Nodes[0].GRPC,
		"COMPAT_TLS="+c.local.TLS(""),
		"COMPAT_POSTGRES="+storeserver.PostgresURL(startServer(t, storeserver.Postgres).Address()),
		"COMPAT_REDIS="+startServer(t, storeserver.Redis).Address(),
		"go", "test", "-trimpath", "-vet=off", "-count=1", "-timeout=5m", "./testdata/programs/0.1")
}

// TestExamplePrograms compiles the example programs of each release, unchanged, against the working tree.
// An example that is an exception must compile with its patch in testdata/programs, if it has one.
func TestExamplePrograms(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		mains := contentLines(mustRun(t, r.dir, "find", ".", "-path", "*/examples/*", "-name", "main.go"))
		if len(mains) == 0 {
			t.Fatal("the release has no example programs")
		}
		var broken []string
		for _, main := range mains {
			example := filepath.Dir(main)
			dir := filepath.Join(t.TempDir(), filepath.Base(example))
			must(t, os.CopyFS(dir, os.DirFS(filepath.Join(r.dir, example))))
			err := tryExample(t, dir)
			if err == nil {
				continue
			}
			t.Log(err)
			broken = append(broken, example)
			if patch := filepath.Join("tests/compat/testdata/programs", r.name, filepath.Base(dir)+".patch"); today.has(patch) {
				mustRun(t, dir, "git", "apply", filepath.Join(today.dir, patch))
				must(t, tryExample(t, dir))
			}
		}
		report(t, r, checkExamples, broken)
	})
}

// tryExample compiles the program in dir against the working tree. It also runs the example embed, which needs no
// cluster and checks its own results. Releases with the same Go files share one result.
func tryExample(t *testing.T, dir string) error {
	t.Helper()
	command := []string{"list", "-export"} // This compiles, and saves the time to link.
	if filepath.Base(dir) == "embed" {
		command = []string{"run"}
	}
	const at = "./tests/compat/testdata/example" // It exists only in the overlay.
	overlay, code := overlayOf(t, dir, at), mustRun(t, dir, "sh", "-c", "sha256sum ./*.go")
	_, err := shared(command[0]+code, func() (string, error) {
		return run(today.dir, "go", append(command, "-trimpath", "-overlay", overlay, at)...)
	})
	return err
}

// overlayOf returns an overlay that shows the Go files in the directory from at a path in the working tree.
func overlayOf(t *testing.T, from, at string) string {
	t.Helper()
	entries, err := os.ReadDir(from)
	must(t, err)
	files := map[string]string{}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), ".go") {
			files[filepath.Join(today.dir, at, entry.Name())] = filepath.Join(from, entry.Name())
		}
	}
	path := filepath.Join(t.TempDir(), "overlay.json")
	must(t, writeOverlay(path, files))
	return path
}
