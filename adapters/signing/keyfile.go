package signing

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/omnirelay/leadership/internal/system/disk"
)

// The private set is stored in a file that only its owner and group may read, and is changed by disk.Change.

// keyFileMode is the mode of a new private key file.
const keyFileMode fs.FileMode = 0o600

// CreateKeyFile writes a new private key file. It refuses to replace one.
func CreateKeyFile(path string, s *KeySet) error {
	return disk.Change(path, keyFileMode, func() ([]byte, error) {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s: already exists; a new key set would invalidate every token of the old one", path)
		}
		return s.JSON()
	})
}

// ChangeKeyFile reads a private key file, calls change, and replaces the file atomically. If change fails, the file
// stays as it was.
//
// A change is refused while a file with the same path and the suffix ".new" exists.
func ChangeKeyFile(path string, change func(*KeySet) error) error {
	return disk.Change(path, keyFileMode, func() ([]byte, error) {
		s, err := ReadKeyFile(path)
		if err == nil {
			err = change(s)
		}
		if err != nil {
			return nil, err
		}
		return s.JSON()
	})
}

// ReadKeyFile reads a private key file. It refuses a file that its group may write, or that other users may access.
func ReadKeyFile(path string) (*KeySet, error) { return readFile(path, disk.ReadSecret, ParseKeySet) }

func readFile[T any](path string, read func(string) ([]byte, error), parse func([]byte) (T, error)) (content T, err error) {
	data, err := read(path)
	if err != nil {
		return content, err
	}
	if content, err = parse(data); err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return content, err
}
