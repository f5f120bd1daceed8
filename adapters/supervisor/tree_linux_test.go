//go:build !portable

package supervisor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestProcessesWithOddNames: a name may look like the rest of the line.
func TestProcessesWithOddNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "42", "stat")
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("42 (a) S 1 (b)) R 7 42 0 -1"), 0o600); err != nil {
		t.Fatal(err)
	}
	if pid, parent, ok := readStat(path); !ok || pid != 42 || parent != 7 {
		t.Errorf("%d, %d, %t", pid, parent, ok)
	}
	if !slices.Contains(descendants(os.Getppid()), os.Getpid()) {
		t.Error("this process is not below its parent")
	}
}
