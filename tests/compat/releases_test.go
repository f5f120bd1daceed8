//go:build compat

package compat_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A release is a line of releases.txt.
type release struct {
	name, commit     string
	format, protocol int
}

func readReleases() (all []release, err error) {
	list, err := os.ReadFile("releases.txt")
	if err != nil {
		return nil, err
	}
	for _, line := range contentLines(string(list)) {
		var r release
		if _, err := fmt.Sscan(line, &r.name, &r.commit, &r.format, &r.protocol); err != nil {
			return nil, fmt.Errorf("releases.txt: invalid line %q: want a version, a commit, a format number and a protocol number", line)
		}
		all = append(all, r)
	}
	return all, nil
}

func lastRelease() release { return releases[len(releases)-1] }

// The following methods say what the fixtures of a release hold.

// needsImport reports whether only leaderd import reads the data. Such a release had no backups and no S3 store.
func (r release) needsImport() bool { return r.format == 1 }

func (r release) opensByItself() bool { return !r.needsImport() }

// hasJobs also covers idle scopes, Kubernetes Leases, audit.db and large files of marks.
func (r release) hasJobs() bool { return r.format >= 3 }

// hasPlacement also covers schedules, direct mode, and the Python and Node.js packages.
func (r release) hasPlacement() bool { return r.hasJobs() && r.protocol >= 5 }

// hasRequireFence reports whether the SQL guard had the argument require_fence.
func (r release) hasRequireFence() bool { return r.hasJobs() && r.protocol >= 6 }

// requiresFenceByDefault reports whether require_fence was true for a table that the release guarded for the first time.
func (r release) requiresFenceByDefault() bool { return r.atLeast("1.1") }

// hasScheduledBackups reports whether the nodes had the setting backup.
func (r release) hasScheduledBackups() bool { return r.atLeast("1.1") }

func (r release) atLeast(version string) bool {
	return slices.Index(releases, r) >= slices.IndexFunc(releases, func(other release) bool { return other.name == version })
}

func anyRelease(release) bool { return true }

// eachRelease runs check in parallel for the selected releases.
func eachRelease(t *testing.T, selected func(release) bool, check func(t *testing.T, r release)) {
	t.Helper()
	t.Parallel()
	for _, r := range releases {
		if selected(r) {
			t.Run(r.name, func(t *testing.T) {
				t.Parallel()
				check(t, r)
			})
		}
	}
}

// A fixture is one of a release's archives in testdata/fixtures, and the end of its name. Never rewrite one. None holds a key.
type fixture string

const (
	// mainFixture holds three Raft directories, a backup, registries in direct mode, files of marks and guarded tables.
	mainFixture fixture = ".tar.gz"
	// storesFixture holds a directory for each external store, with a dump of the store and the data directory of one node.
	storesFixture fixture = "-stores.tar.xz"
	// guardsFixture holds dumps of PostgreSQL and Redis with the marks that testdata/guards has stored.
	guardsFixture fixture = "-guards.tar.xz"
	// schemasFixture holds the checksums of the SQL migrations and the field numbers of stored messages.
	schemasFixture fixture = "-schemas.tar.xz"
	// backupsFixture holds the directory in which a node has kept its scheduled backups.
	backupsFixture fixture = "-backups.tar.xz"
	// auditFixture, of 0.2, holds a data directory whose audit file has more records than the registry keeps.
	auditFixture fixture = "-audit.tar.xz"
	// historiesFixture, of 0.1, holds random histories of every kind of command, each in a raft.db.
	historiesFixture fixture = "-histories.tar.xz"
)

func (r release) path(f fixture) string {
	return filepath.Join(today.dir, "tests/compat/testdata/fixtures", r.name+string(f))
}

// unpack writes the files of a fixture to dir. With a folder, it writes only that folder's files.
func (r release) unpack(t *testing.T, f fixture, dir string, folder ...string) {
	t.Helper()
	if _, err := os.Stat(r.path(f)); err != nil {
		t.Fatalf("%v; restore the file from git, or run ci/compat --write-fixtures for a new release", err)
	}
	mustRun(t, dir, "tar", append([]string{"--no-same-owner", fmt.Sprint("--strip-components=", len(folder)), "-xf", r.path(f)}, folder...)...)
}

func TestTheLastReleaseIsListedCorrectly(t *testing.T) {
	t.Parallel()
	if got, want := protocolOf(t, released), lastRelease().protocol; got != want {
		t.Errorf("leaderd has protocol %d, but releases.txt says %d", got, want)
	}
	if version := mustRun(t, ".", released.program(t, "omnirelay"), "--version"); !strings.Contains(version, " "+released.name+".") {
		t.Errorf("omnirelay of release %s prints the version %q", released.name, version)
	}
}

// protocolOf returns the protocol version that leaderd version prints.
func protocolOf(t *testing.T, s *source) int {
	t.Helper()
	version := mustRun(t, ".", s.program(t, "leaderd"), "version")
	match := regexp.MustCompile(`protocol (\d+)`).FindStringSubmatch(version)
	if match == nil {
		t.Fatalf("no protocol version in %q", version)
	}
	protocol, err := strconv.Atoi(match[1])
	must(t, err)
	return protocol
}
