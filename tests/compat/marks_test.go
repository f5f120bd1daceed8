//go:build compat

package compat_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
)

// marksFiles returns the high-water marks in each guard file of a release's fixture.
func marksFiles(r *source) map[string]map[string]uint64 {
	files := map[string]map[string]uint64{"marks": {"billing/eu": 7, "shard/work/0": 1<<53 - 1}}
	if r.format >= jobsFormat {
		large := map[string]uint64{} // Above 1,024 marks, the file is a journal.
		for i, scope := range shards("large", 1100) {
			large[scope] = uint64(i + 2)
		}
		files["marks-large"] = large
	}
	return files
}

// writeMarks lets the guard of r store marks. It raises each mark twice, so that a journal has outdated lines.
func writeMarks(t *testing.T, r *source, path string, marks map[string]uint64) {
	t.Helper()
	args := []string{path}
	for _, below := range []uint64{1, 0} {
		for _, scope := range slices.Sorted(maps.Keys(marks)) {
			args = append(args, fmt.Sprintf("%s=%d", scope, marks[scope]-below))
		}
	}
	mustRun(t, r.out, r.program(t, "marks"), args...)
}

func TestMarksFileOpensWhole(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		dir := t.TempDir()
		unpackFixture(t, r, dir)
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
	marks, err := file.Load(t.Context())
	must(t, err)
	if diff := cmp.Diff(stored, marks); diff != "" {
		t.Fatalf("the marks in %s differ (-stored +opened):\n%s", filepath.Base(path), diff)
	}
	guard, err := fence.New(t.Context(), fence.Options{Marks: file})
	must(t, err)
	for scope, mark := range stored {
		if err := guard.Admit(t.Context(), scope, mark-1); !errors.As(err, new(*core.StaleError)) {
			t.Errorf("a stale fencing token for %s got %v, want a StaleError", scope, err)
		}
		must(t, guard.Admit(t.Context(), scope, mark))
	}
	must(t, guard.Admit(t.Context(), "later", 2))
}
