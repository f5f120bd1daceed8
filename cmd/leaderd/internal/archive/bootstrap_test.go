package archive

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
)

func TestOnlyTheClustersOwnBackupsPreventItsBootstrap(t *testing.T) {
	const rest = "-20270110T110000Z-0123abcd-1.backup"
	for name, prevents := range map[string]bool{
		"shop" + rest: true, "shop-2" + rest: false, "shop" + rest + ".json": false, "shop" + rest + ".part-0123abcd": false, "notes.txt": false,
	} {
		c := &config.Config{ClusterID: "shop", Backup: config.Backup{Directory: filepath.Join(t.TempDir(), "mount")}}
		check, path := BootstrapCheck(c), filepath.Join(c.Backup.Directory, name)
		if err := check(t.Context()); err == nil || !strings.Contains(err.Error(), "create or mount it") {
			t.Fatalf("without the directory, the check returns %v", err)
		}
		if err := os.Mkdir(c.Backup.Directory, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("unverified"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"with", "after the removal of"} {
			if err := check(t.Context()); (err != nil) != prevents {
				t.Errorf("%s %s, the check returns %v", when, name, err)
			}
			_ = os.Remove(path) // the second time, it is gone
		}
	}
}
