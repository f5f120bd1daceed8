//go:build setup

package sqlfence_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
)

// Options that name no level mean the database's default. Above READ COMMITTED the mark must be committed before the
// effect's snapshot is taken.
func TestRunUnderTheDefaultIsolationOfTheDatabase(t *testing.T) {
	admin := guarded(t)
	name := value[string](t, admin, "SELECT current_database()")
	fence := uint64(0)
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		query(t, admin, "ALTER DATABASE "+name+" SET default_transaction_isolation = '"+level+"'")
		db := connect(t, name)
		for _, o := range []*sql.TxOptions{nil, {}} {
			fence++
			calls := 0
			ok(t, sqlfence.Run(t.Context(), db, o, "s", fence, func(_ context.Context, tx *sql.Tx) error {
				calls++
				if got := value[string](t, tx, "SHOW transaction_isolation"); got != level {
					t.Errorf("the effect runs at %s, want %s", got, level)
				}
				raised := value[bool](t, admin, "SELECT count(*) = 1 FROM leadership_fence.mark WHERE fence = $1", int64(fence))
				if raised != (level != "read committed") {
					t.Errorf("%s: the mark was committed before the effect: %t", level, raised)
				}
				return nil
			}))
			if calls != 1 {
				t.Errorf("%s: the effect ran %d times", level, calls)
			}
		}
		stale(t, sqlfence.Run(t.Context(), db, nil, "s", fence-1, func(context.Context, *sql.Tx) error { return errors.New("called") }), "s", fence-1, fence)
	}
}
