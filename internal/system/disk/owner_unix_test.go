//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A node that reads a key file through its group must still be able to after a rotation.
func TestChangeKeepsAGroupsReadAccess(t *testing.T) {
	group := os.Getegid()
	if os.Geteuid() == 0 {
		group = 12345
	}
	for before, want := range map[fs.FileMode]fs.FileMode{0o600: 0o600, 0o440: 0o640, 0o640: 0o640, 0o666: 0o600} {
		path := filepath.Join(t.TempDir(), "keys")
		if err := errors.Join(Replace(path, before, []byte("old")), os.Chown(path, -1, group)); err != nil {
			t.Fatal(err)
		}
		if err := Change(path, 0o600, func() ([]byte, error) { return []byte("new"), nil }); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if gid := int(info.Sys().(*syscall.Stat_t).Gid); info.Mode().Perm() != want || want == 0o640 && gid != group {
			t.Errorf("mode %04o became %04o with group %d; want %04o", before, info.Mode().Perm(), gid, want)
		}
	}
}
