//go:build compat

package compat_test

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
)

// TestReleasedMigrationsAreUnchanged matters because databases record the checksum of each migration that they ran.
func TestReleasedMigrationsAreUnchanged(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) { compare(t, r, checkMigrations, migrations) })
}

// migrations returns the name and checksum of each numbered SQL migration. Its directory may move, and later
// releases may add files.
func migrations(t *testing.T, s *source) (all []string) {
	t.Helper()
	dirs := slices.DeleteFunc([]string{"adapters", "internal"}, func(dir string) bool { return !s.has(dir) })
	for _, path := range contentLines(mustRun(t, s.dir, "find", append(dirs, "-name", "[0-9]*.sql", "-not", "-path", "*/testdata/*")...)) {
		sum := sha256.Sum256(readFile(t, s.dir, path))
		all = append(all, fmt.Sprintf("%s %x", filepath.Base(path), sum[:8]))
	}
	return all
}

func TestMigrationCheckFindsEdits(t *testing.T) {
	released := sourceOf(t, map[string]string{
		"adapters/a/migrations/0001_log.sql": "one", "adapters/a/migrations/0002_audit.sql": "two", "internal/guard/0003_guard.sql": "two",
	})
	current := sourceOf(t, map[string]string{
		"adapters/b/migrations/0001_log.sql": "one", "adapters/b/migrations/0002_audit.sql": "two\n", "internal/guard/0003_guard.sql": "two\n",
		"internal/guard/0004_later.sql": "four",
	})
	wantLines(t, missing(migrations(t, released), migrations(t, current)), "0002_audit.sql 3fc4ccfe745870e2", "0003_guard.sql 3fc4ccfe745870e2")
}
