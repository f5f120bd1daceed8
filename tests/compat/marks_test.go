//go:build compat

package compat_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/adapters/fence"
)

// marksFiles returns the high-water marks in each guard file of a release's fixture.
func marksFiles(r release) map[string]map[string]uint64 {
	files := map[string]map[string]uint64{"marks": {"billing/eu": 7, "shard/work/0": 1<<53 - 1}}
	if r.hasJobs() {
		large := map[string]uint64{} // Above 1,024 marks, the file is a journal.
		for i, scope := range shards("large", 1100) {
			large[scope] = uint64(i + 2)
		}
		files["marks-large"] = large
	}
	return files
}

// pairsOf returns an argument SCOPE=FENCE for each mark plus offset.
func pairsOf(marks map[string]uint64, offset int64) (pairs []string) {
	for _, scope := range slices.Sorted(maps.Keys(marks)) {
		pairs = append(pairs, fmt.Sprintf("%s=%d", scope, int64(marks[scope])+offset))
	}
	return pairs
}

func TestMarksFileOpensWhole(t *testing.T) {
	eachRelease(t, anyRelease, func(t *testing.T, r release) {
		dir := t.TempDir()
		r.unpack(t, mainFixture, dir)
		for name, stored := range marksFiles(r) {
			wantMarks(t, filepath.Join(dir, name), stored)
			// The last call raised one more mark, which must not have cost any other.
			stored["later"] = 2
			wantMarks(t, filepath.Join(dir, name), stored)
		}
	})
}

// wantMarks checks that a guard on the file has exactly the stored marks and enforces them. It then admits fencing
// token 2 for the scope "later".
func wantMarks(t *testing.T, path string, stored map[string]uint64) {
	t.Helper()
	file, err := fence.OpenFile(path)
	must(t, err)
	defer func() { must(t, file.Close()) }()
	wantLoaded(t, stored, file)
	guard, err := fence.New(t.Context(), fence.Options{Marks: file})
	must(t, err)
	wantEnforced(t, stored, guard.Admit)
	must(t, guard.Admit(t.Context(), "later", 2))
}

// packageMarks are the high-water marks that the guard of each package has stored in a fixture.
var packageMarks = map[string]uint64{"billing/eu": 7, "Billing/EU": 12, "shard/work/0": 1<<53 - 2}

// wantAdmission presents each of [packageMarks], plus offset, to a package's guard on its directory below dir.
func (p caller) wantAdmission(t *testing.T, dir string, offset int64, want string) {
	t.Helper()
	line := map[language][]string{
		pythonPackage: {interpreter(), "testdata/marks/marks.py"}, nodePackage: {"node", "testdata/marks/marks.mjs"},
	}[p.language]
	line = slices.Concat(line, []string{p.library(t), filepath.Join(dir, "marks-"+string(p.language))}, pairsOf(packageMarks, offset))
	wantLines(t, contentLines(mustRun(t, ".", line[0], line[1:]...)), slices.Repeat([]string{want}, len(packageMarks))...)
}

// TestPackageMarksOpenWhole ends with the last release's guard, which shares the directory during a rolling deployment.
func TestPackageMarksOpenWhole(t *testing.T) {
	eachRelease(t, release.hasPlacement, func(t *testing.T, r release) {
		dir := t.TempDir()
		r.unpack(t, mainFixture, dir)
		for _, current := range today.callers(pythonPackage, nodePackage) {
			current.wantAdmission(t, dir, -1, "stale")
			current.wantAdmission(t, dir, 0, "admitted")
			if r == lastRelease() {
				current.wantAdmission(t, dir, 1, "admitted")
				old := caller{source: released, language: current.language}
				old.wantAdmission(t, dir, 0, "stale")
				old.wantAdmission(t, dir, 1, "admitted")
			}
		}
	})
}
