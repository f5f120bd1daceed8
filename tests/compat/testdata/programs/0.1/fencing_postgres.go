// From docs/fencing.md, "PostgreSQL".

package program

import (
	"context"
	"database/sql"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
)

func migration() (string, error) { return sqlfence.DefaultSchema.Migration() }

func assign(ctx context.Context, db *sql.DB, fence uint64, worker string) error {
	return sqlfence.Run(ctx, db, nil, "shard/demo/07", fence, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO assignment VALUES ('07', $1) ON CONFLICT (shard) DO UPDATE SET worker = excluded.worker", worker)
		return err
	})
}
