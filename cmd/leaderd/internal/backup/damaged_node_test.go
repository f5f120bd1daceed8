package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

// A node that has lost the start of its log must not be called empty: bootstrapping it again would lose the registry.
func TestANodeWithAnUnreadableLogIsNotCalledEmpty(t *testing.T) {
	configs := backuptest.RaftConfigs(t.TempDir())[:1]
	backuptest.NewHistory(t, 3).WriteRaft(t, configs)
	files, err := filepath.Glob(filepath.Join(configs[0].DataDir, "log", "wal-*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files: %v, %v", files, err)
	}
	if err := os.Truncate(files[0], 10); err != nil {
		t.Fatal(err)
	}
	err = backUpNodes(t.Context(), configs, filepath.Join(t.TempDir(), "backup"))
	if err == nil || !strings.Contains(err.Error(), "too damaged") || !strings.Contains(err.Error(), "restore --empty") {
		t.Errorf("got %v, want the damage and its remedy", err)
	}
}
