//go:build compat

package compat_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// cacheDir returns the directory in which all clones keep what they have built from the release s.
func (s *source) cacheDir() (string, error) {
	user, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(user, "leadership-ci", "releases", s.commit)
	return dir, os.MkdirAll(dir, 0o700)
}

// keep makes path a file or directory that build has written. A release never changes, so it is built again only for
// another Go version, or when one of the input files differs. Other sources are built every time.
func (s *source) keep(path string, inputs []string, build func(path string) error) error {
	if s.commit == "" {
		return build(path)
	}
	dir, err := s.cacheDir()
	if err != nil {
		return err
	}
	key := []byte(runtime.Version() + runtime.GOARCH)
	for _, input := range inputs {
		data, err := os.ReadFile(input)
		if err != nil {
			return err
		}
		key = append(key, data...)
	}
	kept := filepath.Join(dir, fmt.Sprintf("%s-%.8x", filepath.Base(path), sha256.Sum256(key)))
	if _, err := os.Stat(kept); err != nil {
		partial := fmt.Sprint(kept, ".", os.Getpid())
		defer os.RemoveAll(partial)
		if err := build(partial); err != nil {
			return err
		}
		if err := os.Rename(partial, kept); err != nil && !os.IsExist(err) { // another run may have been faster
			return err
		}
	}
	return os.Symlink(kept, path)
}

func TestOnlyAReleaseWithTheSameInputsIsKept(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for i, c := range []struct{ commit, input, wantBuild string }{
		{"a", "releases.txt", "0"}, {"a", "releases.txt", "0"}, {"a", "main_test.go", "2"},
		{"b", "releases.txt", "3"}, {"", "releases.txt", "4"}, {"", "releases.txt", "5"},
	} {
		s, path := &source{commit: c.commit}, filepath.Join(t.TempDir(), "result")
		must(t, s.keep(path, []string{c.input}, func(path string) error { return os.WriteFile(path, fmt.Append(nil, i), 0o600) }))
		if got := string(readFile(t, path)); got != c.wantBuild {
			t.Errorf("call %d got the result of call %s, want %s", i, got, c.wantBuild)
		}
	}
}
