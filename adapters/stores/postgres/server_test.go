//go:build setup

package postgres_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const cluster = "one"

// start runs a private server with further settings, name=value.
func start(t testing.TB, settings ...string) *storeserver.Server {
	t.Helper()
	return startIn(t, t.TempDir(), 0, settings...)
}

func startIn(t testing.TB, dir string, port int, settings ...string) *storeserver.Server {
	t.Helper()
	var args []string
	for _, s := range settings {
		args = append(args, "-c", s)
	}
	s, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Postgres, Dir: dir, Port: port, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

func portOf(t *testing.T, server *storeserver.Server) int {
	t.Helper()
	_, text, err := net.SplitHostPort(server.Address())
	ok(t, err)
	port, err := strconv.Atoi(text)
	ok(t, err)
	return port
}

// standbyOf copies a server and starts the copy as its standby, which streams. The
// server is restarted for that.
func standbyOf(t *testing.T, primary *storeserver.Server) *storeserver.Server {
	t.Helper()
	dir := t.TempDir()
	primary.Stop()
	ok(t, primary.Copy(filepath.Join(dir, "data")))
	ok(t, os.WriteFile(filepath.Join(dir, "data", "standby.signal"), nil, 0o644))
	ok(t, primary.Restart(t.Context()))
	return startIn(t, dir, 0, "primary_conninfo="+primary.URL()+"&application_name=standby", "hot_standby=on")
}

// open opens the log as the superuser, and makes the schema.
func open(t testing.TB, server *storeserver.Server) *stores.Log {
	t.Helper()
	return opened(t, postgres.Options{URL: server.URL(), ClusterID: cluster})
}

func opened(t testing.TB, o postgres.Options) *stores.Log {
	t.Helper()
	s, err := postgres.Open(t.Context(), o)
	ok(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// session connects as an application does, past the store.
func session(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	ok(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func query(t *testing.T, conn *pgx.Conn, sql string, args ...any) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// value is what a query with one answer says.
func value[T any](t *testing.T, conn *pgx.Conn, sql string, args ...any) T {
	t.Helper()
	var v T
	if err := conn.QueryRow(t.Context(), sql, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func try(s *stores.Log, c *store.Call) *store.Reply {
	if c.Timeout == 0 {
		c.Timeout = 10 * time.Second
	}
	return s.Do(context.Background(), c)
}

func do(t testing.TB, s *stores.Log, want store.Status, c *store.Call) *store.Reply {
	t.Helper()
	r := try(s, c)
	if r.Status != want {
		t.Fatalf("%+v: status %d (%s), want %d", c, r.Status, r.Text, want)
	}
	return r
}

func confirmed(t testing.TB, s *stores.Log) *store.Reply {
	t.Helper()
	return do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{}})
}

func fetched(t *testing.T, s *stores.Log, after uint64) *store.Reply {
	t.Helper()
	return do(t, s, store.OK, &store.Call{Fetch: &store.Fetch{After: after, MaxBytes: 1 << 20}})
}

// next is an append of one entry behind what r says, in the same term or, from an
// empty store, the first.
func next(r *store.Reply) *store.Call {
	l := &store.Lead{Schema: store.Schema, ClusterId: cluster, Term: max(r.Lead.GetTerm(), 1), Holder: 1, Last: r.Lead.GetLast() + 1,
		Identity: r.Identity, Generation: r.Lead.GetGeneration()}
	l.AppendId = fmt.Appendf(nil, "%d.%d", l.Term, l.Last)
	l.Chain = store.ChainEntry(r.Lead.GetChain(), l.Last, l.Term, nil)
	return &store.Call{Append: &store.Append{
		Guard: store.Position{Term: r.Lead.GetTerm(), Last: r.Lead.GetLast()}, Lead: l,
		Entries: []*store.Entry{{Index: l.Last, Term: l.Term, Chain: l.Chain}},
	}}
}

// write appends entries.
func write(t testing.TB, s *stores.Log, entries int) *store.Reply {
	t.Helper()
	r := confirmed(t, s)
	for range entries {
		r = do(t, s, store.OK, next(r))
	}
	return r
}

// elected is the record of an election.
func elected(seq uint64, scope, member string, fence uint64) *core.Record {
	return &core.Record{Seq: seq, Revision: seq, Ordinal: 1, Kind: uint32(core.EventElected), Scope: scope, ScopeKind: "custom",
		MemberId: member, Session: fence, Term: fence, Fence: fence, Labels: map[string]string{"zone": "a'\"\\b"},
		WallNs: 1_700_000_000_123_456_789, IssuedWallNs: 1_700_000_000_123_456_789, Hash: []byte{1, 2}, PrevHash: []byte{3}}
}

// vacated is the record of its end.
func vacated(seq uint64, scope, member string, fence uint64, kind core.EventKind) *core.Record {
	r := elected(seq, scope, member, fence)
	r.Kind = uint32(kind)
	return r
}

// publish returns when the tables have followed.
func publish(t *testing.T, s *stores.Log, admin *pgx.Conn, records ...*core.Record) {
	t.Helper()
	r := confirmed(t, s)
	do(t, s, store.OK, &store.Call{Publish: &store.Publish{
		Term: r.Lead.Term, After: records[0].Seq - 1, Records: records}})
	poll.Until(t, "no pending records", func() bool { return value[int](t, admin, "SELECT count(*) FROM leadership.pending") == 0 })
}
