//go:build setup

package postgres_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/logtest"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// The contract of core/store, on a real server.
func TestConformance(t *testing.T) { logtest.Store(t, factory()) }

// TestReplicas runs replicas over the store.
func TestReplicas(t *testing.T) { logtest.Replicas(t, factory()) }

func factory() logtest.Factory {
	return logtest.Factory{
		Server: storeserver.Options{Kind: storeserver.Postgres},
		Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
			return postgres.Open(ctx, postgres.Options{
				URL: storeserver.PostgresURL(at.Address), Schema: at.Place, ClusterID: at.ClusterID,
			})
		},
		Damages: []logtest.Damage{
			damage("another head", `UPDATE %s.head SET value = 'x'`, "cannot be read"),
			damage("a newer schema", `INSERT INTO %s.migration VALUES (99, 'x', '')`, "use a newer leaderd"),
			damage("another history", `UPDATE %s.migration SET checksum = '' WHERE version = 1`, "made by another"),
			damage("no head", `DELETE FROM %s.head`, "the row of head is gone"),
			damage("no entries", `DELETE FROM %s.cell WHERE name >= 'e/' AND name < 'f'`, "lacks entry"),
			damage("no table", `DROP TABLE %s.cell`, "missing or of another version"),
		},
		// More than a segment of its write-ahead log, less than the suite writes.
		Fill: func(_ context.Context, s *storeserver.Server) (func(context.Context) error, error) {
			return func(context.Context) error { return s.LimitFiles(0) }, s.LimitFiles(20 << 20)
		},
	}
}

func damage(name, sql, want string) logtest.Damage {
	return logtest.Damage{Name: name, Want: want, Do: func(ctx context.Context, at logtest.Site) error {
		return administer(ctx, storeserver.PostgresURL(at.Address), fmt.Sprintf(sql, at.Place))
	}}
}

func administer(ctx context.Context, url, sql string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	_, err = conn.Exec(ctx, sql)
	return err
}
