//go:build unix

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestUnlockReleasesALockThatAChildShares(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	first, err := Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := syscall.Dup(int(first.Fd())) // as fork does
	if err != nil {
		t.Fatal(err)
	}
	defer os.NewFile(uintptr(inherited), path).Close()
	if err := Unlock(first); err != nil {
		t.Fatal(err)
	}
	second, err := Lock(path)
	if err != nil {
		t.Fatalf("Lock after Unlock: %v", err)
	}
	defer second.Close()

	if err := Unlock(first); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a repeated Unlock returned %v, want ErrClosed", err)
	}
	if _, err := Lock(path); !errors.Is(err, ErrLocked) {
		t.Errorf("a repeated Unlock released the next holder's lock: %v", err)
	}
}
