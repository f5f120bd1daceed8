package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/core/store"
)

// landmarks are tables and functions, by the version that adds them. The steps in between only replace functions, and
// can be repeated.
var landmarks = map[string]int{"admit": 3, "compatible_migration": 4, "log_trim_audit": 5, "commit_slot": allTables, "fence_required": 9}

// refill gives a schema that was made from a schema-only dump the rows that its migrations would have inserted. It
// returns the schema's version, or 0 if it is not such a schema.
func refill(ctx context.Context, tx pgx.Tx, schema, role string) (version int, _ error) {
	var names []string
	err := tx.QueryRow(ctx, `SELECT array(SELECT o.name::text FROM pg_namespace n, LATERAL (
			SELECT relname FROM pg_class WHERE relnamespace = n.oid UNION ALL SELECT proname FROM pg_proc WHERE pronamespace = n.oid
		) o (name) WHERE n.nspname = $1)`, schema).Scan(&names)
	has := func(name string) bool { return slices.Contains(names, name) }
	if err != nil || !has("log_look") || !has("log_change") {
		return 0, err
	}
	if !has("migration_pkey") || !has("head_pkey") { // pg_dump adds a table's key after its rows
		return 0, errors.New("the schema " + schema + " is incomplete: wait until the database has been restored")
	}
	for name, since := range landmarks {
		if has(name) {
			version = max(version, since)
		}
	}
	sql := role + "SET LOCAL search_path = @schema@, pg_temp;\nINSERT INTO head DEFAULT VALUES;\n"
	if has("commit_slot") {
		sql += "INSERT INTO commit_slot SELECT generate_series(1, 8);\n"
	}
	for v := range version {
		sql += record(v + 1)
	}
	_, err = tx.Conn().PgConn().Exec(ctx, fill(sql, schema)).ReadAll()
	if e := refusal(err); e.Code == codeForbidden {
		return 0, store.Unfitf("the schema %s has no rows, as after a schema-only dump, and this user may not insert them (%s): "+
			"start once as the owner of its tables", schema, e.Message)
	}
	return version, err
}
