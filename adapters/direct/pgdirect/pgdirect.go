// Package pgdirect elects leaders among the copies of an application that share a PostgreSQL database. It needs no
// cluster of nodes:
//
//	c, err := pgdirect.Open(ctx, "postgres://app@db/app", client.Options{})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	return c.Run(ctx, []client.Scope{{ID: "billing/eu"}}, lead)
//
// docs/build/direct.md describes this direct mode, with its guarantees and limits.
package pgdirect

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// Open connects to the database, creates the schema if it is missing, and returns the SDK's client. The schema is
// "leadership", unless [client.Options.Registry] or the URL's parameter leadership_schema names another. The client keeps
// one connection until it is closed. url may be anything that psql accepts, or the URL of SQLAlchemy, Prisma or Rails.
//
// Open fails if the database is unreachable; the client survives later outages. After a restart of the database, or if
// the last copy was killed, Open waits for up to one TTL. ctx bounds only this call.
//
// The default of o.MemberID is the program's name. o.TTL may be 1 s to 1 min, and its default is 4 s. The options that
// concern nodes and certificates are ignored.
func Open(ctx context.Context, url string, o client.Options) (*client.Client, error) {
	return direct.OpenURL(ctx, "postgres", postgres.OpenDirect, url, o)
}

// OpenPool is like [Open], but borrows a connection from the application's pool for each transaction. It opens one more
// with the same settings, for notifications. An empty schema means [client.Options.Registry], or else "leadership".
//
// A pool that stays exhausted for most of a TTL costs this process its leases. Close the client before the pool.
func OpenPool(ctx context.Context, pool *pgxpool.Pool, schema string, o client.Options) (*client.Client, error) {
	return openWith(ctx, schema, o, func(ctx context.Context, use func(*pgx.Conn) error) error {
		return pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return use(c.Conn()) })
	})
}

// OpenDB is like [OpenPool], for a database that was opened with the driver github.com/jackc/pgx/v5/stdlib.
func OpenDB(ctx context.Context, db *sql.DB, schema string, o client.Options) (*client.Client, error) {
	return openWith(ctx, schema, o, func(ctx context.Context, use func(*pgx.Conn) error) error {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		return conn.Raw(func(driver any) error {
			if c, ok := driver.(interface{ Conn() *pgx.Conn }); ok {
				return use(c.Conn())
			}
			return fmt.Errorf("the database's connections are of type %T; use the driver pgx/v5/stdlib, or call Open with the URL", driver)
		})
	})
}

func openWith(ctx context.Context, schema string, o client.Options, lend postgres.Lender) (*client.Client, error) {
	if schema != "" && o.Registry != "" && schema != o.Registry {
		return nil, store.Unfitf("the schema is %.60q, but Options.Registry is %.60q; remove one of them", schema, o.Registry)
	}
	schema = cmp.Or(schema, storeurl.RegistryName(o.Registry))
	o.Logger = direct.WithFlags(o.Logger, "--store", "URL", "--registry", cmp.Or(schema, postgres.DefaultSchema)) // only the application knows the URL
	return direct.Open(ctx, "postgres", func(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
		return postgres.OpenDirectWith(ctx, lend, schema, d.Logger)
	}, "", o)
}
