//go:build compat

package compat_test

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/fence/redisfence"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// guardMarks are the high-water marks that testdata/guards has stored in each of its places.
var guardMarks = map[string]uint64{"billing/ch": 7, "Billing/CH": 12, "shard/work/0": 1<<53 - 2}

// guardsDump names a file of [guardsFixture].
func guardsDump(kind storeserver.Kind) string { return string(kind) + ".dump" }

func loadGuards(t *testing.T, r release, kind storeserver.Kind) *storeserver.Server {
	t.Helper()
	dir, server := t.TempDir(), startServer(t, kind)
	r.unpack(t, guardsFixture, dir)
	restoreStore(t, server, filepath.Join(dir, guardsDump(kind)))
	return server
}

// hasSavedMarks reports whether the release had [sqlfence.Schema] and the two stores of [fence.Marks].
func (r release) hasSavedMarks() bool { return r.format != 2 }

func TestRedisMarksOpenWhole(t *testing.T) {
	eachRelease(t, anyRelease, func(t *testing.T, r release) {
		guard, err := redisfence.New(redisClient(t, loadGuards(t, r, storeserver.Redis)), "app:")
		must(t, err)
		wantEnforced(t, guardMarks, guard.Admit)
		if r.hasSavedMarks() {
			wantLoaded(t, guardMarks, guard.Marks())
		}
	})
}

// TestSQLMarksOpenWhole reads each schema before and after today's migration.
func TestSQLMarksOpenWhole(t *testing.T) {
	eachRelease(t, anyRelease, func(t *testing.T, r release) {
		db := openDatabase(t, loadGuards(t, r, storeserver.Postgres))
		schemas := map[sqlfence.Schema]map[string]uint64{sqlfence.DefaultSchema: maps.Clone(guardMarks)}
		if !r.hasPlacement() {
			schemas[sqlfence.DefaultSchema]["billing/eu"] = 8 // see [loadGuardedTables]
		}
		if r.hasSavedMarks() {
			schemas["own_schema"], schemas["saved_marks"] = guardMarks, guardMarks
		}
		for schema, stored := range schemas {
			marks, err := schema.Marks(db)
			must(t, err)
			wantLoaded(t, stored, marks)
			migration, err := schema.Migration()
			must(t, err)
			mustExec(t, db, migration)
			wantLoaded(t, stored, marks)
			wantEnforced(t, stored, func(ctx context.Context, scope string, token uint64) error {
				return schema.Run(ctx, db, nil, scope, token, func(context.Context, *sql.Tx) error { return nil })
			})
		}
	})
}

func wantLoaded(t *testing.T, stored map[string]uint64, marks fence.Marks) {
	t.Helper()
	loaded, err := marks.Load(t.Context())
	must(t, err)
	if diff := cmp.Diff(stored, loaded); diff != "" {
		t.Fatalf("the marks differ (-stored +opened):\n%s", diff)
	}
}

// wantEnforced checks that a guard refuses the fencing token below each mark, and admits the mark itself.
func wantEnforced(t *testing.T, stored map[string]uint64, admit func(ctx context.Context, scope string, token uint64) error) {
	t.Helper()
	for scope, mark := range stored {
		if err := admit(t.Context(), scope, mark-1); !errors.As(err, new(*core.StaleError)) {
			t.Errorf("a stale fencing token for %s got %v, want a StaleError", scope, err)
		}
		must(t, admit(t.Context(), scope, mark))
	}
}
