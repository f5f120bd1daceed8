package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// readCurrent takes one round trip to learn the roles, the comment of the table head, and whether the schema has exactly
// the migrations of this program. If it has not, or the query fails as it does without a schema, [applied] finds out why.
func (s *server) readCurrent(ctx context.Context, conn querier) (comment string, current bool) {
	const list = `(SELECT string_agg(version::text || ' ' || encode(checksum, 'hex'), ',' ORDER BY version) FROM @schema@.`
	const query = `SELECT r.*, coalesce(obj_description(to_regclass('@schema@.head'), 'pg_class'), ''), ` +
		list + `migration), ` + list + `compatible_migration) FROM (` + rolesQuery + `) AS r`
	var want []string
	for i, name := range migrations {
		want = append(want, fmt.Sprintf("%d %s", i+1, checksum(name)))
	}
	var first, later string
	row := conn.QueryRow(ctx, fill(query, s.options.Schema), pgx.QueryExecModeExec, s.options.Schema)
	err := row.Scan(&s.user, &s.hasRuntimeRole, &comment, &first, &later)
	return comment, err == nil && first == strings.Join(want[:required], ",") && later == strings.Join(want[required:], ",")
}
