//go:build setup

package pgxfence_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/fence/pgxfence"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func database(t *testing.T, migration string) *pgx.Conn {
	t.Helper()
	server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Postgres, Dir: t.TempDir()})
	ok(t, err)
	t.Cleanup(server.Kill)
	conn, err := pgx.Connect(t.Context(), server.URL())
	ok(t, err)
	t.Cleanup(func() { ok(t, conn.Close(context.Background())) })
	_, err = conn.Exec(t.Context(), migration)
	ok(t, err)
	return conn
}

// Above READ COMMITTED the mark must be committed before the effect's snapshot is taken, however the level was chosen.
// It then outlives an effect that fails.
func TestRunAtALevelThatIsoLevelDoesNotName(t *testing.T) {
	db, failed := database(t, sqlfence.Migration), errors.New("no effect")
	for i, c := range []struct {
		byDefault string
		options   pgx.TxOptions
		raised    bool
	}{
		{"read committed", pgx.TxOptions{}, false},
		{"repeatable read", pgx.TxOptions{}, true},
		{"serializable", pgx.TxOptions{}, true},
		{"serializable", pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, false},
		{"read committed", pgx.TxOptions{BeginQuery: "BEGIN ISOLATION LEVEL REPEATABLE READ"}, true},
	} {
		_, err := db.Exec(t.Context(), "SET default_transaction_isolation = '"+c.byDefault+"'")
		ok(t, err)
		fence := uint64(i + 1)
		if err := pgxfence.Run(t.Context(), db, c.options, "s", fence, func(context.Context, pgx.Tx) error { return failed }); !errors.Is(err, failed) {
			t.Errorf("%+v: %v", c, err)
		}
		var raised bool
		ok(t, db.QueryRow(t.Context(), "SELECT count(*) = 1 FROM leadership_fence.mark WHERE fence = $1", fence).Scan(&raised))
		if raised != c.raised {
			t.Errorf("%+v: the mark was committed before the effect: %t", c, raised)
		}
	}
}

func TestASchemaOfAnotherName(t *testing.T) {
	migration, err := sqlfence.Schema("mine").Migration()
	ok(t, err)
	db := database(t, migration)
	err = pgxfence.RunIn(t.Context(), "mine", db, pgx.TxOptions{}, "s", 7, func(ctx context.Context, tx pgx.Tx) error {
		return pgxfence.AdmitIn(ctx, "mine", tx, "s", 6)
	})
	if stale, is := errors.AsType[*core.StaleError](err); !is || stale.Required != 7 {
		t.Errorf("%v, want fence 7 to be required", err)
	}
}
