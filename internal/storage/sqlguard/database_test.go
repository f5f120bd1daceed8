//go:build setup

package sqlguard_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const (
	stale   = sqlfence.CodeStale
	invalid = sqlfence.CodeNoFence
	retry   = "40001"
)

var (
	server    *storeserver.Server
	databases atomic.Int64
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "sqlguard")
	if err == nil {
		server, err = storeserver.Start(context.Background(), storeserver.Options{Kind: storeserver.Postgres, Dir: dir, Args: []string{"-c", "fsync=off"}})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	server.Kill()
	os.RemoveAll(dir)
	os.Exit(code)
}

// entry is one way to install the guard.
type entry struct {
	name, schema              string
	install, release, upgrade string // SQL: of today, of release 0.2, and from that to today
}

func entries(t *testing.T) []entry {
	standalone, err := os.ReadFile("testdata/sqlfence_0.2.sql")
	ok(t, err)
	store, err := postgres.SchemaSQL(postgres.DefaultSchema, 0)
	ok(t, err)
	upgrade, err := postgres.SchemaSQL(postgres.DefaultSchema, 3)
	ok(t, err)
	released, _, _ := strings.Cut(store, "-- Upgrades the guard of 0003_fence")
	return []entry{
		{"sqlfence", "leadership_fence", sqlfence.Migration, string(standalone), sqlfence.Migration},
		{"store", postgres.DefaultSchema, store, released, upgrade},
	}
}

// database has the guard on its search path, and a guarded table named work.
type database struct {
	*session
	name, schema string
}

// each runs a test against both entry points.
func each(t *testing.T, test func(t *testing.T, db *database)) {
	for _, e := range entries(t) {
		t.Run(e.name, func(t *testing.T) { test(t, newDatabase(t, e.schema, e.install)) })
	}
}

func newDatabase(t *testing.T, schema, install string) *database {
	db := &database{name: fmt.Sprint("test", databases.Add(1)), schema: schema}
	admin := connect(t, "postgres", "postgres")
	admin.do("CREATE DATABASE " + db.name)
	admin.do("ALTER DATABASE " + db.name + " SET search_path = public, " + schema)
	db.session = connect(t, "postgres", db.name)
	db.do(install)
	db.do("CREATE TABLE work (id text PRIMARY KEY, scope text, fence bigint); SELECT guard('work', scope_column => 'scope', fence_column => 'fence')")
	return db
}

func (db *database) open() *session { return connect(db.t, "postgres", db.name) }

// awaitBlocked returns when n sessions wait for a lock.
func (db *database) awaitBlocked(n int) {
	db.t.Helper()
	db.await(fmt.Sprintf("SELECT (count(*) = %d)::int FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'", n))
}

func (db *database) await(query string) {
	db.t.Helper()
	poll.Until(db.t, query, func() bool { return db.number(query) != 0 })
}

type session struct {
	t    *testing.T
	conn *pgx.Conn

	warnings []string
}

func connect(t *testing.T, user, database string) *session {
	t.Helper()
	config, err := pgx.ParseConfig("postgres://" + user + "@" + server.Address() + "/" + database + "?sslmode=disable&client_min_messages=warning")
	ok(t, err)
	s := &session{t: t}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { s.warnings = append(s.warnings, n.Message) }
	s.conn, err = pgx.ConnectConfig(t.Context(), config)
	ok(t, err)
	t.Cleanup(func() { _ = s.conn.Close(context.Background()) })
	return s
}

// try runs statements, which are one transaction unless they say otherwise.
func (s *session) try(sql string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_, err := s.conn.Exec(ctx, sql)
	return err
}

func (s *session) start(sql string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- s.try(sql) }()
	return done
}

func (s *session) do(sql string) {
	s.t.Helper()
	if err := s.try(sql); err != nil {
		s.t.Fatalf("%.200s: %v", sql, err)
	}
}

func (s *session) refuse(state, text, sql string) {
	s.t.Helper()
	if err := s.try(sql); stateOf(err) != state || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%s: %v, want %s with %q", sql, err, state, text)
	}
}

func (s *session) number(query string) (n int) {
	s.t.Helper()
	ok(s.t, s.conn.QueryRow(s.t.Context(), query).Scan(&n))
	return n
}

// as names the writer of a transaction. The scope may be empty.
func as(scope string, fence int) string {
	return fmt.Sprintf("SELECT set_config('leadership.scope', '%s', true), set_config('leadership.fence', '%d', true);", scope, fence)
}

func stateOf(err error) string {
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		return e.Code
	}
	return fmt.Sprint(err)
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
