package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/spare"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// schemaParameter is the parameter of a URL that names the schema in direct mode.
const schemaParameter = storeurl.SchemaParameter

// directLimits also makes the function server() answer for direct mode.
const directLimits = limits + `, set_config('leadership.direct', 'on', true)`

// Lender lends a connection of an application's pool while use runs.
type Lender func(ctx context.Context, use func(*pgx.Conn) error) error

// OpenDirect opens the log of a registry in direct mode, over a single connection.
func OpenDirect(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
	u, err := storeurl.Parse(d.URL)
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	if u.Scheme != "postgres" {
		return nil, store.Unfitf("the store URL must begin with postgres://")
	}
	t, err := parseURL(d.URL)
	if err != nil {
		return nil, store.Unfitf("invalid store URL: %v", err)
	}
	monotonic, err := u.TakeClocks()
	if err := cmp.Or(err, t.ignored); err != nil {
		return nil, store.Unfitf("%v", err)
	}
	schema := u.Query.Get(schemaParameter)
	s := newDirectServer(schema, d.Logger)
	s.options.URL, s.addresses, s.monotonic = d.URL, t.addresses(), monotonic
	if d.Unchecked {
		return s.openUnchecked(t.hosts)
	}
	if schema == "" && (t.tenant.name != "" || !d.Existing) { // an operator's tools need not name the tenant
		s.tenant = &t.tenant
	}
	hosts := reloadCredentials(s.options, t)
	return s.openDirect(ctx, func(context.Context) ([]*pgx.ConnConfig, error) { return hosts(), nil }, func(ctx context.Context) error {
		return s.pool.hold(ctx, func(conn *pgx.Conn) error { return s.prepareSchema(ctx, conn, d.Existing) })
	})
}

// OpenDirectWith is like [OpenDirect], but makes its calls on the application's connections. [stores.Log.Watch] opens one
// more connection with the same settings.
func OpenDirectWith(ctx context.Context, lend Lender, schema string, logger *slog.Logger) (*stores.Log, error) {
	s := newDirectServer(schema, logger)
	s.lend = lend
	return s.openDirect(ctx, func(ctx context.Context) (hosts []*pgx.ConnConfig, err error) {
		err = lend(ctx, func(conn *pgx.Conn) error {
			c := conn.Config()
			c.ConnectTimeout, c.Tracer = connectTimeout, nil
			hosts = byHost(c)
			return nil
		})
		return hosts, err
	}, func(ctx context.Context) error {
		return lend(ctx, func(conn *pgx.Conn) (err error) {
			if s.monotonic, err = storeurl.MonotonicOnly(conn.Config().RuntimeParams[storeurl.ClocksParameter]); err != nil {
				return store.Unfitf("%v", err)
			}
			if schema == "" {
				s.tenant = new(tenantOf(conn.Config().RuntimeParams))
			}
			return s.prepareSchema(ctx, conn, false)
		})
	})
}

func newDirectServer(schema string, logger *slog.Logger) *server {
	return &server{listener: newListener(rand.Text()), options: Options{
		Schema: cmp.Or(schema, DefaultSchema), Logger: cmp.Or(logger, slog.New(slog.DiscardHandler)), Credentials: stores.Secrets{},
	}}
}

// MonotonicOnly tells [stores.Open] what the URL says about clocks.
func (s *server) MonotonicOnly() bool { return s.monotonic }

func (s *server) direct() bool { return s.listener != nil }

func (s *server) openDirect(ctx context.Context, hosts func(context.Context) ([]*pgx.ConnConfig, error), prepare func(context.Context) error) (*stores.Log, error) {
	if err := checkSchema(s.options.Schema); err != nil {
		return nil, err
	}
	if s.options.Schema == "public" {
		return nil, store.Unfitf("the registry needs a schema of its own, because migration tools drop unknown tables from public; choose another one")
	}
	contact := overtime.From(ctx)
	s.start(1, func(ctx context.Context, s *server) (*pgx.Conn, error) {
		settings, err := hosts(ctx)
		if err != nil {
			return nil, err
		}
		return s.listener.connect(overtime.With(ctx, contact), settings, s.options.Schema)
	})
	var cells stores.Cells = s
	if s.lend == nil { // an application's connections are not ours to replace
		cells = spare.New(s)
	}
	return stores.Open(ctx, cells, store.DirectCluster, func(ctx context.Context) error { return s.explain(prepare(ctx)) })
}

// openUnchecked saves an exit report the queries of prepareSchema, each of which is slow on a new connection.
func (s *server) openUnchecked(hosts []*pgx.ConnConfig) (*stores.Log, error) {
	if err := checkSchema(s.options.Schema); err != nil {
		return nil, err
	}
	s.user = pgx.Identifier{hosts[0].User}.Sanitize()
	s.start(1, func(ctx context.Context, _ *server) (*pgx.Conn, error) { return connect(ctx, hosts) })
	return stores.New(s, store.DirectCluster), nil
}

func (s *server) prepareSchema(ctx context.Context, conn *pgx.Conn, existing bool) error {
	if comment, current := s.readCurrent(ctx, conn); current {
		return s.compareTenant(comment)
	}
	if err := s.learnRoles(ctx, conn); err != nil {
		return err
	}
	if err := s.migrateIfDue(ctx, conn, existing); err != nil {
		return err
	}
	return s.checkTenant(ctx, conn)
}

// migrateIfDue takes the lock of migrations only if one is due and allowed. Copies start all the time, and one that is
// paused with that lock would keep the others from starting.
func (s *server) migrateIfDue(ctx context.Context, conn *pgx.Conn, existing bool) error {
	schema := s.options.Schema
	version, err := applied(ctx, conn, schema)
	switch {
	case err == nil && version == len(migrations):
		return nil
	case err == nil && version == 0 && existing:
		return stores.ErrNoRegistry
	case err == nil && version >= required && !mayMigrate(ctx, conn, schema):
		s.options.Logger.Warn(fmt.Sprintf("the schema is outdated and this role may not upgrade it; "+
			"run the output of `omnirelay store sql --schema %s --from %d` as the schema's owner", schema, version), "schema", schema)
		return nil
	}
	err = s.migrate(ctx, conn)
	if denied, ok := errors.AsType[mayNotMigrate](err); ok {
		return store.Unfitf("this user may not create the schema %s (%s): grant it CREATE on the database, have an administrator run "+
			"`CREATE SCHEMA %[1]s AUTHORIZATION %[3]s`, or add the output of `omnirelay store sql` to your migrations",
			schema, denied.reason, pgx.Identifier{conn.Config().User}.Sanitize())
	}
	return err
}

// mayMigrate is false only if a migration is sure to be refused.
func mayMigrate(ctx context.Context, conn querier, schema string) bool {
	var may bool
	err := conn.QueryRow(ctx, `SELECT has_schema_privilege($1::text, 'CREATE')
		OR EXISTS (SELECT FROM pg_roles WHERE rolname = $1::text || '_owner' AND pg_has_role(oid, 'MEMBER'))`, schema).Scan(&may)
	return may || err != nil
}

// explainDirect returns the errors whose remedy differs in direct mode, and nil for all others.
func explainDirect(e *pgconn.PgError, schema string) error {
	switch code := e.Code; {
	case e.SeverityUnlocalized == "FATAL" && (code == "42704" || code == "22023"), // an unknown setting, or an invalid value
		strings.HasPrefix(e.Message, "unsupported startup parameter"): // the same from PgBouncer
		return stores.Deniedf("%s: correct the parameters of the URL", e.Message)
	case code == "28P01":
		return stores.Deniedf("%s: check the URL, PGPASSWORD, and that this user can read ~/.pgpass or PGPASSFILE", e.Message)
	case code == "3F000":
		return store.Unfitf("the schema %s is missing: restore it, or start a copy, which creates an empty one", schema)
	case code == codeReadOnly:
		return errors.New("the database is read-only: connect to the primary, or turn default_transaction_read_only off")
	}
	return nil
}

// publishNow updates the tables that people read before the copy can exit. What fails is left to the next publication.
func (s *server) publishNow(ctx context.Context) {
	for more := true; more; {
		var err error
		if more, err = s.publishNext(ctx); err != nil {
			return
		}
	}
	s.trim(ctx)
}
