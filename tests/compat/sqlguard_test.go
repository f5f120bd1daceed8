//go:build compat

package compat_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// guardedDump is the file of [mainFixture] that holds a database with the release's SQL guard and [guardedTables].
const (
	guardedDump   = "guarded.sql"
	guardedTables = "testdata/guards/tables.sql"
)

// asLeader returns a transaction that names its scope and fence in settings.
func asLeader(scope string, fence int, statement string) string {
	return fmt.Sprintf("SET LOCAL leadership.scope = '%s'; SET LOCAL leadership.fence = '%d'; %s", scope, fence, statement)
}

// guardedWrites are transactions on the fixture, whose mark for billing/eu is 8, with the SQLSTATE that refuses each.
// None of them raises the mark.
var guardedWrites = map[string]string{
	"UPDATE by_columns SET balance = 1, fence = 8":                "",
	"UPDATE by_columns SET balance = 1, fence = 7":                "LD003",
	"UPDATE by_columns SET balance = 1":                           "", // The row's own fence counts.
	"UPDATE by_position SET balance = 1, fence = 7":               "LD003",
	"UPDATE by_position SET balance = 1":                          "",
	"INSERT INTO by_columns VALUES (2, 'billing/eu', 7, 0)":       "LD003",
	"INSERT INTO by_columns VALUES (2, 'billing/eu', NULL, 0)":    "LD004",
	"DELETE FROM by_columns":                                      "LD004",
	"TRUNCATE by_columns":                                         "LD004",
	"UPDATE one_scope SET balance = 1":                            "LD004",
	"SELECT leadership_fence.admit('billing/eu', 8)":              "",
	"SELECT leadership_fence.admit('billing/eu', 7)":              "LD003",
	asLeader("billing/eu", 8, "UPDATE one_scope SET balance = 1"): "",
	asLeader("billing/eu", 7, "UPDATE one_scope SET balance = 1"): "LD003",
	asLeader("billing/us", 9, "UPDATE one_scope SET balance = 1"): "LD004",
	asLeader("billing/eu", 8, "UPDATE any_scope SET balance = 1"): "",
	asLeader("billing/eu", 7, "DELETE FROM any_scope"):            "LD003",
}

func openDatabase(t *testing.T, server *storeserver.Server) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", server.URL())
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// mustExec runs statements as one transaction.
func mustExec(t *testing.T, db *sql.DB, statements string) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), statements)
	must(t, err)
}

// installGuard does what a program of s does when it starts: it runs its migration, and guards its tables.
func installGuard(t *testing.T, s *source, db *sql.DB) {
	t.Helper()
	mustExec(t, db, mustRun(t, ".", s.program(t, "omnirelay"), "guard", "sql"))
	mustExec(t, db, string(readFile(t, guardedTables)))
}

// loadGuardedTables returns a database with the guard and the tables of a release. The first releases have them in [guardsFixture].
func loadGuardedTables(t *testing.T, r release) *sql.DB {
	t.Helper()
	if !r.hasPlacement() {
		return openDatabase(t, loadGuards(t, r, storeserver.Postgres))
	}
	dir, server := t.TempDir(), startServer(t, storeserver.Postgres)
	r.unpack(t, mainFixture, dir)
	restoreStore(t, server, filepath.Join(dir, guardedDump))
	return openDatabase(t, server)
}

// TestSQLGuardOpensWhole upgrades a database with the release's guard. It then runs the last release's migration, as a
// process of that release does when it restarts during a rolling deployment.
func TestSQLGuardOpensWhole(t *testing.T) {
	eachRelease(t, anyRelease, func(t *testing.T, r release) {
		db := loadGuardedTables(t, r)
		wantGuarded(t, r, db, "before the upgrade")
		mustExec(t, db, sqlfence.Migration)
		wantGuarded(t, r, db, "after the upgrade")
		for _, s := range []*source{today, released, today} {
			installGuard(t, s, db)
			wantGuarded(t, r, db, "after a start of "+s.name)
		}
	})
}

// wantGuarded checks [guardedWrites] on the database of release r, and today's sqlfence.Run.
func wantGuarded(t *testing.T, r release, db *sql.DB, when string) {
	t.Helper()
	writes := maps.Clone(guardedWrites)
	if r.hasRequireFence() {
		writes["UPDATE required SET balance = 1"] = "LD004"
		writes["UPDATE required SET balance = 1, fence = 7"] = "LD003"
		writes[asLeader("billing/eu", 8, "UPDATE required SET balance = 1")] = ""
	}
	if r.requiresFenceByDefault() {
		writes["UPDATE by_columns SET balance = 1"] = "LD004"
		writes["UPDATE by_position SET balance = 1"] = "LD004"
	}
	for write, want := range writes {
		var refusal *pgconn.PgError
		_, err := db.ExecContext(t.Context(), write)
		if (err == nil) != (want == "") || err != nil && (!errors.As(err, &refusal) || refusal.Code != want) {
			t.Errorf("%s: %s returned %v, want SQLSTATE %q", when, write, err, want)
		}
	}
	update := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE any_scope SET balance = 2")
		return err
	}
	if err := sqlfence.Run(t.Context(), db, nil, "billing/eu", 7, update); !errors.As(err, new(*core.StaleError)) {
		t.Errorf("%s: a stale fencing token got %v, want a StaleError", when, err)
	}
	must(t, sqlfence.Run(t.Context(), db, nil, "billing/eu", 8, update))
}
