package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/base/resolve"
	"github.com/omnirelay/leadership/internal/base/storeurl"
)

const (
	poolSize       = 6 // calls at once
	connectTimeout = 5 * time.Second
	idleTime       = 5 * time.Minute
)

// newPool connects when it is asked to.
func newPool(ctx context.Context, o Options) (*pgxpool.Pool, error) {
	p, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	p.BeforeConnect = reloadCredentials(o, p.ConnConfig.Copy())
	return pgxpool.NewWithConfig(ctx, p)
}

// parseURL returns the settings of the pool and its connections. Statements are never prepared by name:
// behind a pooler the next transaction may be on another server connection.
func parseURL(url string) (*pgxpool.Config, error) {
	p, err := pgxpool.ParseConfig(url)
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		invalid.ConnString = storeurl.Redact(url) // pgx does not hide every way to give a password
	}
	if err != nil {
		return nil, err
	}
	p.MaxConns, p.MaxConnIdleTime = poolSize, idleTime
	p.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false } // the call itself will tell
	p.BeforeClose = func(c *pgx.Conn) { _ = c.PgConn().Conn().Close() }                  // no good-bye that could take long
	c := p.ConnConfig
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	c.ConnectTimeout = min(cmp.Or(c.ConnectTimeout, connectTimeout), connectTimeout)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "leaderd")
	otherHost := func(f *pgconn.FallbackConfig) bool { return f.Host != c.Host || f.Port != c.Port }
	if c.ValidateConnect == nil && slices.ContainsFunc(c.Fallbacks, otherHost) {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	c.OnNotice, c.LookupFunc = noteWarning, lookupHost
	dial := c.DialFunc // wrapped below TLS, because channel binding needs the *tls.Conn itself
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return uncancelled{conn}, nil
	}
	return p, nil
}

func lookupHost(ctx context.Context, host string) (addresses []string, err error) {
	ips, err := resolve.Host(ctx, host)
	for _, ip := range ips {
		addresses = append(addresses, ip.String())
	}
	return addresses, err
}

// Addresses lets [stores.Open] resolve all hosts of the URL in parallel. pgx would resolve one after the other.
func (s *server) Addresses() (addresses []string) {
	if s.lend != nil {
		return nil
	}
	c := s.pool.Config().ConnConfig
	for _, f := range append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port}}, c.Fallbacks...) {
		if network, address := pgconn.NetworkAddress(f.Host, f.Port); network == "tcp" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// reloadCredentials returns a hook that gives each new connection the current password and certificates. pgx reads
// the files that a URL names when it parses the URL. If that fails, as during a rotation, the last good ones are used.
func reloadCredentials(o Options, good *pgx.ConnConfig) func(context.Context, *pgx.ConnConfig) error {
	var mu sync.Mutex
	var failing bool
	return func(_ context.Context, c *pgx.ConnConfig) error {
		mu.Lock()
		defer mu.Unlock()
		parsed, err := parseURL(o.URL)
		if err == nil {
			good = parsed.ConnConfig
		} else if !failing {
			o.Logger.Warn("cannot reload the files that the PostgreSQL URL names; the last good ones stay active", "error", err)
		}
		failing = err != nil
		*c = *good.Copy()
		c.Password = cmp.Or(o.Credentials.Current().Password, good.Password)
		return nil
	}
}

// uncancelled is a connection whose server cannot be asked to cancel. pgx asks
// whenever it gives a connection up. But a commit that waits for its synchronous
// standby, once cancelled, is shown to all although no standby has it. What runs
// too long ends by statement_timeout, which spares commits.
type uncancelled struct{ net.Conn }

func (uncancelled) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "none"} }

// A warning during a call means that the commit may be less than was asked for:
// "canceling wait for synchronous replication" is one, in the server's language.
const warningKey = "leadership.warning"

func noteWarning(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.SeverityUnlocalized == "WARNING" {
		conn.CustomData()[warningKey] = n.Message
	}
}

// The settings of a transaction, which end with it. Locks are given up earlier than
// the whole, so that the caller learns what was waited for. Warnings must come.
const limits = `SELECT set_config('statement_timeout', $1, true), set_config('lock_timeout', $2, true),
	set_config('client_min_messages', 'warning', true)`

// timeouts returns the arguments of limits for the deadline of ctx, which every call has.
func timeouts(ctx context.Context) []any {
	end, _ := ctx.Deadline()
	ms := max(time.Until(end).Milliseconds(), 1)
	return []any{strconv.FormatInt(ms, 10), strconv.FormatInt(max(ms*3/4, 1), 10)}
}

// call calls a function of the schema and reads columns of its answer. It is one transaction, in one
// round trip: limits and call are sent together and commit together. It returns when the commit has
// been answered, not before.
func (s *server) call(ctx context.Context, function string, args []any, columns string, into ...any) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	places := make([]string, len(args))
	for i := range args {
		places[i] = fmt.Sprint("$", i+1)
	}
	batch, settings := &pgx.Batch{}, limits
	if s.direct() {
		settings = directLimits
	}
	batch.Queue(settings, timeouts(ctx)...)
	query := fmt.Sprintf(`SELECT %s FROM "%s".%s(%s) AS a`, columns, s.options.Schema, function, strings.Join(places, ", "))
	batch.Queue(query, args...).QueryRow(func(row pgx.Row) error { return row.Scan(into...) })
	return s.withConn(ctx, func(conn *pgx.Conn) error {
		notes := conn.PgConn().CustomData()
		delete(notes, warningKey)
		err := conn.SendBatch(ctx, batch).Close()
		if code := refusal(err).Code; code == codeStandby || code == codeReadOnly || conn.IsClosed() {
			// Most often it was the server or the network: the others would cost a call each.
			s.pool.Reset()
			if s.lend != nil { // the application's pool must look for the primary too
				_ = conn.Close(ctx)
			}
		}
		if w, ok := notes[warningKey].(string); ok && err == nil {
			err = fmt.Errorf("the server warned, so the commit may be on the primary alone: %s", w)
		}
		return err
	})
}

// withConn holds a connection while use runs.
func (s *server) withConn(ctx context.Context, use func(*pgx.Conn) error) error {
	if s.lend != nil {
		return s.lend(ctx, use)
	}
	if s.direct() {
		defer s.listener.yield()()
	}
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return noConnection{err}
	}
	defer conn.Release()
	return use(conn.Conn())
}

// noConnection is a failure to connect. pgx gives a line for each attempt, with and without TLS.
type noConnection struct{ error }

func (e noConnection) Unwrap() error { return e.error }

func (e noConnection) Error() string {
	return "no connection: " + strings.Join(slices.Compact(strings.Split(e.error.Error(), "\n\t")), " ")
}

// SQLSTATEs. Those with LD are raised by our functions; applications meet the last
// two at the fence guard.
const (
	codeUnfit   = "LD001"
	codeStandby = "LD002"
	// CodeStale is the SQLSTATE with which the guard refuses a stale fencing token.
	CodeStale = "LD003"
	// CodeNoFence is the SQLSTATE for a scope or fencing token that is missing, invalid or of another scope.
	CodeNoFence = "LD004"

	codeReadOnly  = "25006"
	codeForbidden = "42501" // insufficient privilege
)

// explain says what an error means to the caller. It is *store.UnfitError if an operator must act.
func (s *server) explain(err error) error {
	e, schema := refusal(err), s.options.Schema
	if known := explainDirect(e, schema); s.direct() && known != nil {
		return known
	}
	switch e.Code {
	case codeUnfit:
		return store.Unfitf("schema %s: %s", schema, e.Message)
	case codeStandby:
		return errors.New(e.Message)
	case "42P01", "42883", "3F000", "42703": // no such table, function, schema, column
		return store.Unfitf("schema %s is missing or of another version (%s): migrate it, or restore it", schema, e.Message)
	case codeForbidden:
		return stores.Deniedf("%s: grant the role %s_runtime to this user", e.Message, schema)
	case "XX001", "XX002": // corrupted data, corrupted index
		return store.Unfitf("the database is damaged: %s: restore a backup", e.Message)
	case "23505", "23514": // unique, check
		return store.Unfitf("schema %s holds rows that do not belong to this log: %s %s", schema, e.Message, e.Detail)
	case "28P01", "28000", "3D000": // password, user, database
		return stores.Deniedf("%v", err)
	case "55P03": // lock not available
		return fmt.Errorf("another transaction has locked the log (%s): if commits are waiting for a synchronous standby, "+
			"bring it back or change synchronous_standby_names; pg_stat_activity shows what they wait for", e.Message)
	}
	return err
}

// refusal is what the server said; it is empty if the error is not the server's.
func refusal(err error) *pgconn.PgError {
	e, _ := errors.AsType[*pgconn.PgError](err)
	return cmp.Or(e, &pgconn.PgError{})
}
