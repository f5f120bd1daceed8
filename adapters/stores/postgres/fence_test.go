//go:build setup

package postgres_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// fenced starts a server with a log that has a registrar and a guarded table of an application.
func fenced(t *testing.T) (*storeserver.Server, *stores.Log, *pgx.Conn) {
	t.Helper()
	server := start(t)
	s := open(t, server)
	write(t, s, 4)
	app := session(t, server.URL())
	query(t, app, "CREATE SCHEMA app")
	query(t, app, "CREATE TABLE app.assignments (id text PRIMARY KEY, scope text, fence bigint, owner text)")
	query(t, app, "SELECT leadership.guard('app.assignments', scope_column => 'scope', fence_column => 'fence')")
	return server, s, app
}

func code(err error) string {
	if err == nil {
		return ""
	}
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	return err.Error()
}

func rejected(t *testing.T, conn *pgx.Conn, want, text, sql string, args ...any) {
	t.Helper()
	_, err := conn.Exec(t.Context(), sql, args...)
	if code(err) != want || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: %v, want %s with %q", sql, err, want, text)
	}
}

const (
	insert = "INSERT INTO app.assignments VALUES ($1, $2, $3, 'x')"
	update = "UPDATE app.assignments SET fence = $2, owner = 'y' WHERE id = $1"
)

// The pooler gives the connection of the successor to the former leader.
func TestAnAdmissionDoesNotLeakThroughAPooler(t *testing.T) {
	t.Parallel()
	server, _, app := fenced(t)
	query(t, app, "SELECT leadership.guard('app.assignments', scope_column => 'scope', require_fence => true)")
	url := pooler(t, server) + "&default_query_exec_mode=simple_protocol"
	former, successor := session(t, url), session(t, url)
	query(t, successor, "BEGIN; SELECT leadership.admit('s', 8)")
	query(t, successor, insert, "a", "s", 8)
	backend := value[int](t, successor, "SELECT pg_backend_pid()")
	query(t, successor, "COMMIT")
	poll.Until(t, "the same backend", func() bool { return value[int](t, former, "SELECT pg_backend_pid()") == backend })
	rejected(t, former, postgres.CodeNoFence, "without a fence", update, "a", 8)
}

// The suite in internal/storage/sqlguard covers the rest of the guard. In the store, the fence of a leader that never
// wrote counts as soon as it is published, also after the scope was vacated and retired.
func TestTheGuardKnowsPublishedFences(t *testing.T) {
	_, s, app := fenced(t)
	query(t, app, insert, "a", "s", 12)
	query(t, app, insert, "o", "other", 3)
	publish(t, s, app, elected(1, "s", "m", 20), elected(2, "other", "m", 4))
	publish(t, s, app, vacated(3, "s", "m", 20, core.EventLost), vacated(4, "s", "", 0, core.EventScopeRetired))
	rejected(t, app, postgres.CodeStale, "at least 20", update, "a", 12)
	rejected(t, app, postgres.CodeNoFence, `fence 20 belongs to "s"`, "SET LOCAL leadership.fence = '20'; DELETE FROM app.assignments WHERE id = 'o'")
	query(t, app, update, "a", 20)
	rejected(t, app, postgres.CodeStale, "at least 4", update, "o", 3)
}
