// Package postgres keeps the log in a schema of a PostgreSQL database (version 14 or newer). Each
// call is one transaction. Nothing rests on the state of a session, so a pooler in transaction mode
// may stand in between.
//
// Whatever is acknowledged was committed synchronously. A commit whose answer did not come is
// reported as unknown, and never repeated here.
package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
)

// DefaultSchema holds the log unless Options name another.
const DefaultSchema = "leadership"

// Options say where the log is stored and how to connect.
type Options struct {
	URL       string       // postgres://user@host:port/database?options; of several hosts, the one that takes writes is used
	Password  string       // empty: as URL and the environment say
	Schema    string       // empty: DefaultSchema
	ClusterID string       // of the registry
	Logger    *slog.Logger // nil: nothing is logged

	// Credentials, if not nil, replaces Password, so that it can be rotated while the log is open. Its TLS is not used:
	// the URL names the certificate files, which are read again for each new connection.
	Credentials stores.Credentials
}

// server is a schema of a database as stores.Cells.
type server struct {
	options Options
	pool    *pgxpool.Pool
	life    context.Context // ends with Close
	end     context.CancelFunc
	trail   chan struct{} // there may be something to publish
	trimTo  atomic.Int64  // the table audit should lose its rows up to this seq; 0: none

	// Only direct mode has these.
	listener *listener
	lend     Lender // nil: calls use pool
}

// Open opens the log in a schema. It first migrates the schema, if the role has the privileges.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	o.Schema, o.Logger = cmp.Or(o.Schema, DefaultSchema), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Credentials == nil {
		o.Credentials = stores.Secrets{Password: o.Password}
	}
	if err := checkSchema(o.Schema); err != nil {
		return nil, err
	}
	pool, err := newPool(ctx, o)
	if err != nil {
		return nil, store.Unfitf("URL: %v", err)
	}
	s := &server{options: o, pool: pool, trail: make(chan struct{}, 1)}
	s.life, s.end = context.WithCancel(context.Background())
	log, err := stores.Open(ctx, s, o.ClusterID, func(ctx context.Context) error {
		return s.explain(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return migrate(ctx, tx, o.Schema, o.Logger) }))
	})
	if err == nil {
		go s.publish()
	}
	return log, err
}

// Close is part of stores.Cells.
func (s *server) Close() error {
	s.end()
	s.pool.Close()
	return nil
}
