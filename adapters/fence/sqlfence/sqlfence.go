// Package sqlfence checks a leader's fencing token inside the PostgreSQL transaction that writes. It needs PostgreSQL
// 14 or newer and a database/sql driver whose errors report their SQLSTATE, such as pgx or pq. Package
// [github.com/omnirelay/leadership/adapters/fence/pgxfence] does the same for native pgx. MySQL and SQLite are not
// supported.
//
// Install the guard with [Migration], then write through [Run]. No admitted transaction commits after one with a higher
// fencing token of the same scope. This holds at every isolation level, for any number of processes and across
// restarts, because the high-water mark is a row in the same database. To refuse writes that skip Run, also call
// leadership_fence.guard on each table.
//
// A paused leader cannot block its successor for long. The server ends an admitted transaction that stays idle for 10
// seconds. A successor that has waited that long also terminates the sessions of former leaders, if the owner of the
// guard's functions may signal them. The PostgreSQL setting leadership.timeout changes both limits. It takes an
// interval such as '30s', and '0' turns them off.
package sqlfence

import (
	"context"
	"database/sql"
	_ "embed"
	"strings"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/internal/storage/sqlguard"
	"github.com/omnirelay/leadership/internal/storage/sqlguard/pgsql"
)

//go:embed schema.sql
var schemaSQL string

// Migration is the SQL that creates the schema leadership_fence, with the table mark and the functions admit, guard and
// fenced. Run it as one transaction, as the owner of the tables that you want to guard. Run it again after each upgrade
// of this package; it keeps all high-water marks. Other roles need USAGE on the schema and EXECUTE on admit.
var Migration = migration("leadership_fence")

// The SQL of earlier releases creates guard(target, scope, scope_column, fence_column) again whenever it runs. Calls stay
// unambiguous beside it because require_fence has no default, and because the next two types are the same in both.
const guardParameters = "target regclass, require_fence boolean, " +
	"scope_column name DEFAULT NULL, fence_column name DEFAULT NULL, scope text DEFAULT NULL"

func migration(schema string) string {
	guard := sqlguard.Source + sqlguard.Columns + sqlguard.RequireFence(guardParameters) + sqlguard.GuardDefault(guardParameters)
	text := strings.Replace(schemaSQL, "@guard@", guard, 1)
	return strings.NewReplacer("@schema@", `"`+schema+`"`, "@name@", schema, "@settings@", "leadership").Replace(text)
}

// Statement is the query that admits a transaction. Its two arguments are the scope and the fencing token. It also
// stores them in the settings leadership.scope and leadership.fence, so it works with the triggers of every release.
const Statement = `SELECT leadership_fence.admit($1::text, $2::bigint), set_config('leadership.scope', $1::text, true), set_config('leadership.fence', $2::bigint::text, true)`

// Admit checks the fencing token n of the scope's leader in a transaction that you manage. Call it first in the
// transaction, and keep the transaction short: one with a higher token waits until this one has ended.
//
// Admit returns a *core.StaleError for a stale token and a *core.Error for an invalid scope or token. Other errors come
// from the database. SQLSTATE 40001 means that you must retry the transaction.
//
// Prefer [Run] at REPEATABLE READ and SERIALIZABLE, which may be the database's default. At those levels the snapshot
// of a leader's first transaction can lack its predecessor's last writes. Admit fails with 40001 if it had to wait for
// the predecessor, but it cannot detect a commit between the snapshot and the call. To rule that out, first admit the
// token in a separate READ COMMITTED transaction, as Run does.
func Admit(ctx context.Context, tx *sql.Tx, scope string, n uint64) error {
	return admit(ctx, Statement, tx, scope, n)
}

func admit(ctx context.Context, statement string, tx *sql.Tx, scope string, n uint64) error {
	if err := fence.Check(scope, n); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, statement, scope, int64(n))
	return Translate(err)
}

// Run begins a transaction, admits the fencing token n of the scope's leader, calls effect and commits. After a
// serialization failure or a deadlock it retries the whole transaction, up to [MaxTries] attempts. It returns the
// errors of [Admit], or the error of effect after [Translate].
//
// The effect sees everything that earlier leaders committed. If the isolation level is above READ COMMITTED, whether by
// o or by the database's default, Run ensures this by first admitting the token in a separate transaction.
func Run(ctx context.Context, db *sql.DB, o *sql.TxOptions, scope string, n uint64, effect func(ctx context.Context, tx *sql.Tx) error) error {
	return run(ctx, Statement, db, o, scope, n, effect)
}

func run(ctx context.Context, statement string, db *sql.DB, o *sql.TxOptions, scope string, n uint64, effect func(ctx context.Context, tx *sql.Tx) error) error {
	if err := fence.Check(scope, n); err != nil {
		return err
	}
	transact := func(o *sql.TxOptions, work func(*sql.Tx) error) error {
		return Repeat(ctx, func() error {
			tx, err := db.BeginTx(ctx, o)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }() // also when effect panics: successors would wait for it
			if err := work(tx); err != nil {
				return Translate(err)
			}
			return Translate(tx.Commit())
		})
	}
	if o == nil || o.Isolation <= sql.LevelReadCommitted {
		admitted := false
		err := transact(o, func(tx *sql.Tx) error {
			result, err := tx.ExecContext(ctx, statement+pgsql.IfReadCommitted, scope, int64(n))
			if err != nil {
				return err
			}
			rows, _ := result.RowsAffected() // a driver that does not count rows takes the path for every level
			if admitted = rows == 1; !admitted {
				return nil
			}
			return effect(ctx, tx)
		})
		if admitted || err != nil {
			return err
		}
	}
	err := transact(nil, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"); err != nil {
			return err
		}
		return admit(ctx, statement, tx, scope, n)
	})
	if err != nil {
		return err
	}
	return transact(o, func(tx *sql.Tx) error {
		if err := admit(ctx, statement, tx, scope, n); err != nil {
			return err
		}
		return effect(ctx, tx)
	})
}
