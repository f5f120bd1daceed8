//go:build setup

package recovery_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// Neither omnirelay run nor its helpers and its witness show the password, although the command gets it too.
func TestNoProcessShowsThePasswordOfAStore(t *testing.T) {
	t.Parallel()
	d, password := newDirectStore(t, storeserver.Postgres), rand.Text()
	url := strings.Replace(d.url, "@", ":"+password+"@", 1)
	_, printed := d.background(d.command("run", "-q", "--store", url, "--scope", "a", "--",
		"sh", "-c", `URL=$0 exec sh -c 'echo "$URL"; exec sleep 600'`, url))
	if got := printed(); got != url {
		t.Fatalf("the command got %q, want %q", got, url)
	}
	paths, err := filepath.Glob("/proc/[0-9]*/cmdline")
	must(t, err)
	masked := 0
	for _, path := range paths {
		line, _ := os.ReadFile(path) // the process may have ended
		if strings.Contains(string(line), password) {
			t.Errorf("%s: %q", path, line)
		} else if strings.Contains(string(line), "--store\x00"+d.url) {
			masked++
		}
	}
	if masked == 0 {
		t.Error("no process shows the URL without its password")
	}
}

func TestABackupTakesTheStoreFromTheVariable(t *testing.T) {
	d, path := newDirectStore(t, storeserver.Redis), filepath.Join(t.TempDir(), "backup")
	d.says(0, "", "mesh scopes declare a")
	t.Setenv("OMNIRELAY_STORE", d.url)
	leaderd(t, "backup", path)
	_, err := os.Stat(path)
	must(t, err)
}
