package ci_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A copy in direct mode serves only its own process, so it must not import what only a node or a command uses.
func TestACopyImportsOnlyWhatItUses(t *testing.T) {
	unused := []string{
		module + "/internal/server/api", module + "/internal/network/gossip", module + "/internal/server/page", module + "/internal/monitor/telemetry",
		module + "/docs", module + "/internal/server/leaseapi",
		"github.com/hashicorp/", "github.com/prometheus/", "github.com/spf13/", "go.yaml.in/", "google.golang.org/grpc/reflection",
	}
	for _, p := range listPackages(t, "-deps", "./adapters/direct/...") {
		for _, imported := range p.Imports {
			for _, prefix := range unused {
				if ours(p.ImportPath) && strings.HasPrefix(imported, prefix) {
					t.Errorf("%s imports %s, which every program in direct mode would link", p.ImportPath, imported)
				}
			}
		}
	}
}

// Some packages that a copy imports also serve nodes. The linker drops that code only while no function or type of the
// copy refers to it. It keeps every exported method of a type that it reaches, because gRPC links text/template.
func TestTheLinkerDropsWhatACopyDoesNotUse(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "smallest")
	if out, err := exec.Command("go", "build", "-ldflags=-w", "-o", program, "./testdata/smallest").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	symbols, err := exec.Command("go", "tool", "nm", program).Output()
	if err != nil {
		t.Fatalf("go tool nm: %v", err)
	}
	for methods, want := range map[string]bool{
		module + "/core/log/direct.(*Log).":   true,
		module + "/core/log/raft.(*Log).":     false,
		module + "/core/log/external.(*Log).": false,
		"go.etcd.io/raft/v3.(*RawNode).":      false,
		"github.com/quic-go/quic-go.(*Conn).": false,
	} {
		if linked := strings.Contains(string(symbols), " "+methods); linked != want {
			t.Errorf("%s* is linked: %v, want %v; go build -ldflags=-dumpdep shows what refers to it", methods, linked, want)
		}
	}
}
