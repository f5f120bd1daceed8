package testcluster

import (
	"errors"
	"os"
	"slices"
	"testing"
)

// ReplaceFile replaces a file that a node watches, in one step.
func ReplaceFile(t testing.TB, path string, parts ...[]byte) {
	if err := errors.Join(os.WriteFile(path+".new", slices.Concat(parts...), 0o600), os.Rename(path+".new", path)); err != nil {
		t.Error(err)
	}
}
