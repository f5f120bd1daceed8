// Package pgxfence checks a leader's fencing token inside the PostgreSQL transaction that writes, for programs that use
// pgx without database/sql. Install the guard with [sqlfence.Migration]. Package [sqlfence] describes the guarantees.
package pgxfence

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/internal/storage/sqlguard/pgsql"
)

// Admit checks the fencing token n of the scope's leader in a transaction that you manage. It behaves like
// [sqlfence.Admit], including the caution about isolation levels.
func Admit(ctx context.Context, tx pgx.Tx, scope string, n uint64) error {
	return admit(ctx, sqlfence.Statement, tx, scope, n)
}

func admit(ctx context.Context, statement string, tx pgx.Tx, scope string, n uint64) error {
	if err := fence.Check(scope, n); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, statement, scope, int64(n))
	return sqlfence.Translate(err)
}

// Beginner begins transactions. Both *pgx.Conn and *pgxpool.Pool implement it.
type Beginner interface {
	BeginTx(ctx context.Context, o pgx.TxOptions) (pgx.Tx, error)
}

// Run begins a transaction, admits the fencing token n of the scope's leader, calls effect and commits. It behaves like
// [sqlfence.Run].
func Run(ctx context.Context, db Beginner, o pgx.TxOptions, scope string, n uint64, effect func(ctx context.Context, tx pgx.Tx) error) error {
	return run(ctx, sqlfence.Statement, db, o, scope, n, effect)
}

func run(ctx context.Context, statement string, db Beginner, o pgx.TxOptions, scope string, n uint64, effect func(ctx context.Context, tx pgx.Tx) error) error {
	if err := fence.Check(scope, n); err != nil {
		return err
	}
	transact := func(o pgx.TxOptions, work func(pgx.Tx) error) error {
		return sqlfence.Repeat(ctx, func() error { return sqlfence.Translate(pgx.BeginTxFunc(ctx, db, o, work)) })
	}
	if o.IsoLevel != pgx.RepeatableRead && o.IsoLevel != pgx.Serializable {
		admitted := false
		err := transact(o, func(tx pgx.Tx) error {
			tag, err := tx.Exec(ctx, statement+pgsql.IfReadCommitted, scope, int64(n))
			if admitted = tag.RowsAffected() == 1; !admitted || err != nil {
				return err
			}
			return effect(ctx, tx)
		})
		if admitted || err != nil {
			return err
		}
	}
	err := transact(pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error { return admit(ctx, statement, tx, scope, n) })
	if err != nil {
		return err
	}
	return transact(o, func(tx pgx.Tx) error {
		if err := admit(ctx, statement, tx, scope, n); err != nil {
			return err
		}
		return effect(ctx, tx)
	})
}
