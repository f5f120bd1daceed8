//go:build compat

package compat_test

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"
)

// TestReleasedMigrationsAreUnchanged matters because databases record the checksum of each migration that they ran.
func TestReleasedMigrationsAreUnchanged(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) { compare(t, r, checkMigrations, migrations) })
}

// migrations returns the name and checksum of each numbered SQL migration. Its directory may move.
func migrations(t *testing.T, s *source) (all []string) {
	t.Helper()
	for _, path := range contentLines(mustRun(t, s.dir, "find", "adapters", "-path", "*/migrations/[0-9]*.sql")) {
		sum := sha256.Sum256(readFile(t, s.dir, path))
		all = append(all, fmt.Sprintf("%s %x", filepath.Base(path), sum[:8]))
	}
	return all
}

func TestMigrationCheckFindsEdits(t *testing.T) {
	released := sourceOf(t, map[string]string{"adapters/a/migrations/0001_log.sql": "one", "adapters/a/migrations/0002_audit.sql": "two"})
	current := sourceOf(t, map[string]string{"adapters/b/migrations/0001_log.sql": "one", "adapters/b/migrations/0002_audit.sql": "two\n"})
	wantLines(t, missing(migrations(t, released), migrations(t, current)), "0002_audit.sql 3fc4ccfe745870e2")
}
