//go:build setup

package sqlguard_test

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
)

const (
	partitioned = `CREATE TABLE account (id int, balance int, fence bigint) PARTITION BY LIST (id);
		CREATE TABLE first PARTITION OF account FOR VALUES IN (1);`
	inherited = "CREATE TABLE account (id int, balance int, fence bigint); CREATE TABLE first () INHERITS (account);"
	firstRow  = "INSERT INTO first VALUES (1, 500, 8);"
)

// trees are tables named account with a part named first, and the SQL that adds a part named later.
var trees = map[string]string{
	partitioned: "CREATE TABLE later PARTITION OF account DEFAULT;",
	inherited:   "CREATE TABLE later () INHERITS (account);",
}

func TestANewlyGuardedTableRequiresAFence(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, db *database) {
		for tree, later := range trees {
			for _, guard := range []string{guardAccount, "SELECT guard('account', 's', NULL, 'fence');"} {
				db.do(tree + guard + firstRow)
				db.refuse(invalid, "without a fence", unnamed)
				db.do(later + guard + "INSERT INTO later VALUES (2, 0, 8)")
				for _, table := range []string{"account", "first", "later"} {
					db.refuse(invalid, "without a fence", "UPDATE "+table+" SET balance = 1")
				}
				db.do(admit("s", 8) + unnamed + "; DROP TABLE first, later, account")
			}
		}
		if len(db.warnings) > 0 {
			t.Errorf("warnings: %q", db.warnings)
		}
	})
}

func TestAnUpgradeChangesNoGuardedTable(t *testing.T) {
	t.Parallel()
	for _, e := range entries(t) {
		t.Run(e.name, func(t *testing.T) {
			released, _, _ := strings.Cut(e.install, "-- Replaces guard() of 0009_require_fence")
			upgrade, err := postgres.SchemaSQL(e.schema, 10)
			ok(t, err)
			if _, rest, standalone := strings.Cut(e.install, "-- This is the call without require_fence"); standalone {
				released, upgrade = released+"--"+rest, e.install
			}
			for tree, later := range trees {
				db := newDatabase(t, e.schema, released)
				db.do(tree + guardAccount + firstRow)
				db.do(upgrade)
				db.do(unnamed)
				db.do(later + guardAccount + "INSERT INTO later VALUES (2, 0, 8);" + unnamed)
				db.do("CREATE TABLE added (balance int, fence bigint); SELECT guard('added', 's', NULL, 'fence'); INSERT INTO added VALUES (0, 8)")
				db.refuse(invalid, "without a fence", "UPDATE added SET balance = 1")
			}
		})
	}
}

func TestANewParentDoesNotChangeItsGuardedPartsUnasked(t *testing.T) {
	t.Parallel()
	each(t, func(_ *testing.T, db *database) {
		for tree := range trees {
			db.do(tree + "SELECT guard('first', scope => 's', fence_column => 'fence'" + optional + ");" + firstRow)
			db.refuse(invalid, "first is guarded without require_fence", guardAccount)
			db.do(unnamed)
			db.do(requireAccount)
			db.refuse(invalid, "without a fence", unnamed)
			db.do("DROP TABLE first, account")

			db.do(tree + "SELECT guard('first', scope => 's', fence_column => 'fence');" + guardAccount + firstRow)
			db.refuse(invalid, "without a fence", unnamed)
			db.do("DROP TABLE first, account")
		}
	})
}
