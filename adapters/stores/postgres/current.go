package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// unprepared is a [querier] for statements that run once. It saves the round trip in which pgx asks for their types.
type unprepared struct{ conn *pgx.Conn }

func (u unprepared) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return u.conn.QueryRow(ctx, sql, append([]any{pgx.QueryExecModeExec}, args...)...)
}

// isCurrent reports, in one query, whether a schema has exactly the migrations of this program. If it has not, or the
// query fails, [applied] finds out why.
func isCurrent(ctx context.Context, conn querier, schema string) bool {
	list := `(SELECT string_agg(version::text || ' ' || encode(checksum, 'hex'), ',' ORDER BY version) FROM "` + schema + `".`
	var want []string
	for i, name := range migrations {
		want = append(want, fmt.Sprintf("%d %s", i+1, checksum(name)))
	}
	var first, later string
	err := conn.QueryRow(ctx, "SELECT "+list+"migration), "+list+"compatible_migration)").Scan(&first, &later)
	return err == nil && first == strings.Join(want[:required], ",") && later == strings.Join(want[required:], ",")
}
