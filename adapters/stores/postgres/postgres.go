// Package postgres stores the log in a schema of a PostgreSQL database, version 14 or later. Each call is one
// transaction, and a conditional write locks the row of the head. The driver works through a connection pooler in
// transaction mode, because it listens and prepares statements only on a connection without one.
//
// Every acknowledged write was committed synchronously, and the settings for that are checked on every call. To prove
// that a read is durable, the driver makes a WAL write that waits for the synchronous standbys. If the answer to a
// commit is lost, the driver reports an unknown outcome and does not retry.
package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/spare"
)

// DefaultSchema holds the log unless Options name another.
const DefaultSchema = "leadership"

// poolSize is how many calls a node makes at once.
const poolSize = 6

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
	options   Options
	addresses []string
	pool      *pool
	connect   connector
	life      context.Context // ends with Close
	end       context.CancelFunc
	trail     chan struct{} // there may be something to publish
	trimTo    atomic.Int64  // the table audit should lose its rows up to this seq; 0: none
	publisher sync.Once

	// These are for advice about privileges.
	user           string // as an identifier
	hasRuntimeRole bool

	isNewSpare atomic.Bool // it has made no call yet

	// Only direct mode has these.
	listener  *listener
	lend      Lender  // nil: calls use pool
	tenant    *tenant // nil: any tenant may use the registry
	monotonic bool    // see [store.Client.MonotonicOnly]
}

// connector makes a connection for the pool of s.
type connector func(ctx context.Context, s *server) (*pgx.Conn, error)

// start gives s a pool that has no connection yet.
func (s *server) start(size int, connect connector) {
	s.life, s.end = context.WithCancel(context.Background())
	s.connect, s.trail = connect, make(chan struct{}, 1)
	s.pool = newPool(s.life, size, func(ctx context.Context) (*pgx.Conn, error) { return connect(ctx, s) })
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
	t, err := parseURL(o.URL)
	if err != nil {
		return nil, store.Unfitf("URL: %v", err)
	}
	s, hosts := &server{options: o, addresses: t.addresses()}, reloadCredentials(o, t)
	s.start(poolSize, func(ctx context.Context, _ *server) (*pgx.Conn, error) { return connect(ctx, hosts()) })
	log, err := stores.Open(ctx, spare.New(s), o.ClusterID, func(ctx context.Context) error {
		return s.explain(s.pool.hold(ctx, func(conn *pgx.Conn) error {
			if err := s.learnRoles(ctx, conn); err != nil {
				return err
			}
			return s.migrate(ctx, conn)
		}))
	})
	if err == nil {
		s.startPublishing()
	}
	return log, err
}

const rolesQuery = `SELECT quote_ident(current_user), coalesce(bool_or(has_function_privilege(to_regrole($1 || '_runtime'), oid, 'EXECUTE')), false)
	FROM pg_proc WHERE proname = 'log_look' AND pronamespace = to_regnamespace(quote_ident($1))`

// learnRoles prepares the advice about privileges, which must be given without a query.
func (s *server) learnRoles(ctx context.Context, conn querier) error {
	return conn.QueryRow(ctx, rolesQuery, s.options.Schema).Scan(&s.user, &s.hasRuntimeRole)
}

// Addresses lets [stores.Open] resolve the hosts of the URL.
func (s *server) Addresses() []string { return s.addresses }

// Close is part of stores.Cells.
func (s *server) Close() error {
	s.end()
	s.pool.close()
	return nil
}
