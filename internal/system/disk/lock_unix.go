//go:build unix

package disk

import (
	"errors"
	"os"
	"syscall"
)

func lock(file *os.File) error {
	err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

func unlock(fd uintptr) {
	_ = syscall.Flock(int(fd), syscall.LOCK_UN) // on failure, closing the file releases the lock
}
