//go:build compat

package compat_test

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The files of [schemasFixture].
const (
	migrationsFile = "migrations.txt"
	fieldsFile     = "fields.txt"
)

// storedPackage begins the names of the protobuf messages that logs, snapshots and backups hold.
const storedPackage = "log."

func schemaLines(t *testing.T, r release, file string) []string {
	t.Helper()
	dir := t.TempDir()
	r.unpack(t, schemasFixture, dir)
	return contentLines(string(readFile(t, dir, file)))
}

// TestReleasedMigrationsAreUnchanged matters because databases record the checksum of each migration that they ran.
func TestReleasedMigrationsAreUnchanged(t *testing.T) {
	now := migrations(t, today)
	eachRelease(t, release.opensByItself, func(t *testing.T, r release) { wantKept(t, "migrations", schemaLines(t, r, migrationsFile), now) })
}

// migrations returns the name and checksum of each numbered SQL migration. Its directory may move, and later
// releases may add files.
func migrations(t *testing.T, s *source) (all []string) {
	t.Helper()
	for _, path := range contentLines(mustRun(t, s.dir, "find", "adapters", "internal", "-name", "[0-9]*.sql", "-not", "-path", "*/testdata/*")) {
		sum := sha256.Sum256(readFile(t, s.dir, path))
		all = append(all, fmt.Sprintf("%s %x", filepath.Base(path), sum[:8]))
	}
	slices.Sort(all)
	return all
}

func TestMigrationCheckFindsEdits(t *testing.T) {
	before := sourceOf(t, map[string]string{
		"adapters/a/migrations/0001_log.sql": "one", "adapters/a/migrations/0002_audit.sql": "two", "internal/guard/0003_guard.sql": "two",
	})
	now := sourceOf(t, map[string]string{
		"adapters/b/migrations/0001_log.sql": "one", "adapters/b/migrations/0002_audit.sql": "two\n", "internal/guard/0003_guard.sql": "two\n",
		"internal/guard/0004_later.sql": "four",
	})
	wantLines(t, missing(migrations(t, before), migrations(t, now)), "0002_audit.sql 3fc4ccfe745870e2", "0003_guard.sql 3fc4ccfe745870e2")
}

func TestStoredFieldNumbersKeepTheirMeaning(t *testing.T) {
	eachRelease(t, release.opensByItself, func(t *testing.T, r release) {
		stored := map[string]string{}
		for _, line := range schemaLines(t, r, fieldsFile) {
			number, meaning, _ := strings.Cut(line, ": ")
			stored[number] = meaning
		}
		if len(stored) == 0 {
			t.Fatal("the fixture lists no field")
		}
		wantLines(t, changedNumbers(stored, numbersOf(t, today)))
	})
}
