// Package sqlfence checks and raises the fence of a leader in the transaction of its
// effect, in a PostgreSQL database (14 or newer), through database/sql and any driver
// for it whose errors tell their SQLSTATE (pgx, pq). Package pgxfence is the same for
// pgx by itself. MySQL and SQLite are not supported.
//
// What it promises: in the order in which transactions take effect, none that was
// admitted comes after one with a higher fence of the same scope, under every
// isolation level, among any number of processes and through restarts of all of
// them: the mark is a row beside the effect.
package sqlfence

import (
	"context"
	"database/sql"
	_ "embed"

	"github.com/omnirelay/leadership/adapters/fence"
)

// Migration is what makes the schema leadership_fence: table mark, functions admit, guard
// and fenced. Run it as one transaction, as the owner of the tables that are to be guarded;
// again after an upgrade of this package. Others need USAGE on the schema and EXECUTE
// on the function admit.
//
//go:embed fence.sql
var Migration string

// Statement admits a transaction, given scope and fence as its two arguments. It
// also sets leadership.scope and leadership.fence for the transaction, where triggers
// of guarded tables find them.
const Statement = `SELECT leadership_fence.admit($1::text, $2::bigint), set_config('leadership.scope', $1::text, true), set_config('leadership.fence', $2::bigint::text, true)`

// Admit lets a transaction of the scope's leader under fence go on, or fails it with
// a *core.StaleError. Call it first in the transaction: from then on one under a
// higher fence waits until this one has ended, so keep it short. A *core.Error says
// that scope or fence is malformed; anything else is the database's, and 40001 among
// it means that the transaction is to be repeated.
//
// Above READ COMMITTED a transaction that raises the mark may not see what its
// predecessor did last, although it waited for it: its snapshot is older. Raise it
// by a READ COMMITTED transaction before, as Run does.
func Admit(ctx context.Context, tx *sql.Tx, scope string, n uint64) error {
	if err := fence.Check(scope, n); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, Statement, scope, int64(n))
	return Translate(err)
}

// Run runs effect in a transaction that was admitted, and commits. It repeats both
// when the database says that it must: at most MaxTries times in all. The error of
// effect, and the others, are those of Admit.
//
// With an isolation above READ COMMITTED the fence is admitted by a transaction of its
// own first: the snapshot of effect is then younger than all that predecessors did.
func Run(ctx context.Context, db *sql.DB, o *sql.TxOptions, scope string, n uint64, effect func(ctx context.Context, tx *sql.Tx) error) error {
	if o != nil && o.Isolation > sql.LevelReadCommitted {
		err := Run(ctx, db, &sql.TxOptions{Isolation: sql.LevelReadCommitted}, scope, n, func(context.Context, *sql.Tx) error { return nil })
		if err != nil {
			return err
		}
	}
	return Repeat(ctx, func() error {
		tx, err := db.BeginTx(ctx, o)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // also when effect panics: successors would wait for it
		if err := Admit(ctx, tx, scope, n); err != nil {
			return err
		}
		if err := effect(ctx, tx); err != nil {
			return Translate(err)
		}
		return Translate(tx.Commit())
	})
}
