package sqlfence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"

	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
)

// obliging is a database that does whatever it is asked, and its one connection and transaction.
type obliging struct {
	driver.Conn
	open bool // a transaction is
}

func (o *obliging) Connect(context.Context) (driver.Conn, error) { return o, nil }
func (o *obliging) Driver() driver.Driver                        { return nil }
func (o *obliging) Close() error                                 { return nil }
func (o *obliging) Commit() error                                { return o.Rollback() }

func (o *obliging) Begin() (driver.Tx, error) {
	o.open = true
	return o, nil
}

func (o *obliging) Rollback() error {
	o.open = false
	return nil
}

func (o *obliging) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, nil
}

// A transaction that stayed open would keep every successor waiting.
func TestAnEffectThatPanicsEndsItsTransaction(t *testing.T) {
	server := &obliging{}
	db := sql.OpenDB(server)
	defer func() { _ = db.Close() }()
	defer func() {
		if panicked := recover() != nil; !panicked || server.open {
			t.Errorf("panicked: %t, the transaction is open: %t", panicked, server.open)
		}
	}()
	_ = sqlfence.Run(t.Context(), db, nil, "a", 1, func(context.Context, *sql.Tx) error { panic("no luck") })
}
