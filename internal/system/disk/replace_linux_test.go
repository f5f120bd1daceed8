package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// On an SMB share, a new file belongs to the mount's user, so its writer may not change its mode.
func TestOnlyStreamAcceptsARefusedChmod(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change a thread's user")
	}
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	disown := func() error { return unix.Setfsuid(65534) }
	path := filepath.Join(dir, "file")

	streamed := Stream(path, path+".part", 0o644, func(io.Writer) error { return disown() })
	back := unix.Setfsuid(0)
	changed := Change(path, 0o600, func() ([]byte, error) { return nil, disown() })
	if err := errors.Join(back, unix.Setfsuid(0), streamed); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(changed, fs.ErrPermission) {
		t.Errorf("a file of keys was written without its mode: %v", changed)
	}
}
