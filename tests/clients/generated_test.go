//go:build setup

package clients_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const description = "../../docs/openapi.json"

// The generator runs with its default settings, and testdata/elect.go uses nothing of this project but its output.
func TestAGeneratedClientElectsALeader(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(dir, program string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	run(".", "../../.tools/bin/oapi-codegen", "-generate", "types,client", "-package", "main",
		"-o", filepath.Join(dir, "client.go"), description)
	run(".", "cp", "../../tools/openapi/go.mod", "../../tools/openapi/go.sum", "testdata/elect.go", dir)
	run(dir, "go", "build", "-gcflags=-N -l", "-o", "elect", ".")

	file, err := client.ReadCluster(harness.StartDev(t, "--nodes", "1").Manifest)
	must(t, err)
	member := file.Member()
	if out := run(dir, "./elect", file.Nodes[0].HTTP, member.CA, member.Cert, member.Key); !strings.Contains(out, "succeeded") {
		t.Errorf("the program printed %q", out)
	}
}

// Nodes refuse a POST without a Content-Type, and generated clients send none without a body.
func TestEveryPOSTRequiresItsBody(t *testing.T) {
	text, err := os.ReadFile(description)
	must(t, err)
	var document struct {
		Paths map[string]struct {
			Post *struct{ RequestBody struct{ Required bool } }
		}
	}
	must(t, json.Unmarshal(text, &document))
	if document.Paths["/control/sessions"].Post == nil {
		t.Fatal("OpenSession is not described")
	}
	for path, item := range document.Paths {
		if item.Post != nil && !item.Post.RequestBody.Required {
			t.Errorf("the body of POST %s is optional", path)
		}
	}
}
