//go:build setup

package postgres_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
)

// queryCounter does not count calls on the log, which are batches.
type queryCounter struct{ queries int }

func (c *queryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.queries++
	return ctx
}

func (*queryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestDirectChecksACurrentSchemaInOneQuery(t *testing.T) {
	config, err := pgx.ParseConfig(start(t).URL())
	ok(t, err)
	counter := &queryCounter{}
	config.Tracer = counter
	conn, err := pgx.ConnectConfig(t.Context(), config)
	ok(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	reopen := func() error {
		counter.queries = 0
		log, err := postgres.OpenDirectWith(t.Context(), func(_ context.Context, use func(*pgx.Conn) error) error { return use(conn) }, "", nil)
		if err != nil {
			return err
		}
		return log.Close()
	}
	ok(t, reopen())
	ok(t, reopen())
	if counter.queries != 1 {
		t.Errorf("the check took %d queries, want 1", counter.queries)
	}
	query(t, conn, "UPDATE leadership.compatible_migration SET checksum = sha256('other') WHERE version = 5")
	if err := reopen(); err == nil || !strings.Contains(err.Error(), "migrations differ") {
		t.Errorf("a changed migration gave %v", err)
	}
}
