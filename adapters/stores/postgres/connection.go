package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/spare"
	"github.com/omnirelay/leadership/internal/text/lazy"
)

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

// readCommitted overrides the default isolation level, for one transaction only. Unlike SET TRANSACTION it needs no
// BEGIN, after which an error would leave the transaction open.
const readCommitted = `SET transaction_isolation = 'read committed'`

// timeouts returns the arguments of limits for the deadline of ctx, which every call has.
func timeouts(ctx context.Context) []any {
	end, _ := ctx.Deadline()
	ms := max(time.Until(end).Milliseconds(), 1)
	return []any{strconv.FormatInt(ms, 10), strconv.FormatInt(max(ms*3/4, 1), 10)}
}

// call calls a function of the schema and reads columns of its answer.
func (s *server) call(ctx context.Context, function string, args []any, columns string, into ...any) error {
	places := make([]string, len(args))
	for i := range args {
		places[i] = fmt.Sprint("$", i+1)
	}
	return s.query(ctx, fmt.Sprintf(`SELECT %s FROM "%s".%s(%s) AS a`, columns, s.options.Schema, function, strings.Join(places, ", ")), args, into...)
}

// query reads one row. It is one transaction, in one round trip: limits and query are sent together and commit together. It
// returns when the commit has been answered, not before.
func (s *server) query(ctx context.Context, query string, args []any, into ...any) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	batch, settings := &pgx.Batch{}, limits
	if s.direct() {
		settings = directLimits
	}
	batch.Queue(readCommitted)
	batch.Queue(settings, timeouts(ctx)...)
	var scanning sync.Mutex // the answer may arrive after this function has returned
	defer func() {
		scanning.Lock()
		defer scanning.Unlock()
		into = make([]any, len(into))
	}()
	batch.Queue(query, args...).QueryRow(func(row pgx.Row) error {
		return row.Scan(scanner(func(rows pgx.Rows) error {
			scanning.Lock()
			defer scanning.Unlock()
			return rows.Scan(into...)
		}))
	})
	if s.lend != nil {
		return s.lend(ctx, func(conn *pgx.Conn) error { return send(ctx, conn, batch) })
	}
	if s.direct() {
		defer s.listener.yield()()
	}
	return s.pool.run(ctx, func(ctx context.Context, conn *pgx.Conn) error { return send(ctx, conn, batch) })
}

// scanner is a [pgx.RowScanner], which is called once the row has arrived.
type scanner func(pgx.Rows) error

func (s scanner) ScanRow(rows pgx.Rows) error { return s(rows) }

const (
	// usesKey holds how often a connection has sent each statement. A connection that may lead to a pooler does not have it.
	usesKey = "leadership.uses"
	// prepareAfter spares short-lived copies the round trip.
	prepareAfter = 100
)

// prepareFrequent saves the server from parsing and planning the same statements for every call.
func prepareFrequent(ctx context.Context, conn *pgx.Conn, batch *pgx.Batch) {
	uses, unpooled := conn.PgConn().CustomData()[usesKey].(map[string]int)
	if !unpooled {
		return
	}
	for _, q := range batch.QueuedQueries {
		if uses[q.SQL]++; uses[q.SQL] == prepareAfter {
			_, _ = conn.Prepare(ctx, q.SQL, q.SQL) // the call reports the same error
		}
	}
}

func send(ctx context.Context, conn *pgx.Conn, batch *pgx.Batch) error {
	notes := conn.PgConn().CustomData()
	delete(notes, warningKey)
	prepareFrequent(ctx, conn, batch)
	err := conn.SendBatch(ctx, batch).Close()
	if code := refusal(err).Code; code == codeStandby || code == codeReadOnly {
		_ = conn.Close(ctx) // its pool must look for the primary
	}
	if w, ok := notes[warningKey].(string); ok && err == nil {
		err = fmt.Errorf("the server warned, so the commit may be on the primary alone: %s", w)
	}
	return err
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

// userWithPassword matches a quoted name in which a wrong separator may have joined the user and the password.
var userWithPassword = lazy.Regexp(`"[\w.@-]+[;,|][^"]`)

// explain says what an error means to the caller. It is *store.UnfitError if an operator must act.
func (s *server) explain(err error) error {
	e, schema := refusal(err), s.options.Schema
	if strings.HasPrefix(e.Code, "28") && userWithPassword().MatchString(e.Message) { // a refused login
		return stores.Deniedf("the server refused a user whose name seems to include the password; write USER:PASSWORD@ in the URL, " +
			"or check that user's password and pg_hba.conf")
	}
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
		return stores.Deniedf("%s: %s", e.Message, s.grantAdvice(e))
	case "XX001", "XX002": // corrupted data, corrupted index
		return store.Unfitf("the database is damaged: %s: restore a backup", e.Message)
	case "23505", "23514": // unique, check
		return store.Unfitf("schema %s holds rows that do not belong to this log: %s %s", schema, e.Message, e.Detail)
	case "28P01", "28000", "3D000": // password, user, database
		return stores.Deniedf("%v", err)
	case "55P03": // lock not available
		return fmt.Errorf("%w (%s): if commits are waiting for a synchronous standby, "+
			"bring it back or change synchronous_standby_names; pg_stat_activity shows what they wait for", spare.ErrLocked, e.Message)
	}
	return err
}

// grantAdvice says how this user gets the privileges that it lacks.
func (s *server) grantAdvice(e *pgconn.PgError) string {
	switch {
	case e.SeverityUnlocalized == "FATAL":
		return "grant this user CONNECT on the database, and the right to set the parameters in the URL"
	case s.hasRuntimeRole:
		return fmt.Sprintf("grant the role %s_runtime to this user", s.options.Schema)
	}
	return fmt.Sprintf(fill("run this as the schema's owner: `GRANT USAGE ON SCHEMA @schema@ TO %[1]s; "+
		"GRANT SELECT ON @schema@.migration, @schema@.compatible_migration TO %[1]s; GRANT EXECUTE ON FUNCTION "+
		"@schema@.log_look, @schema@.log_change, @schema@.log_publish, @schema@.log_trim_audit TO %[1]s`", s.options.Schema), s.user)
}

// refusal is what the server said; it is empty if the error is not the server's.
func refusal(err error) *pgconn.PgError {
	e, _ := errors.AsType[*pgconn.PgError](err)
	return cmp.Or(e, &pgconn.PgError{})
}
