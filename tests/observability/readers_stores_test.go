//go:build setup && linux

package observability_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// storedLog changes a registry's data behind its back.
type storedLog interface {
	// parts returns the entries of the log, or the files or objects that hold them.
	parts() map[string][]byte
	put(name string, content []byte)
	remove(name string)
	erase()
}

// storeAdmin is the administrator of an external store.
type storeAdmin interface {
	storedLog
	settings() string // of the nodes
	url() string      // for direct mode
	refuseLogin() (repair func())
	refuseWrites() (repair func())
	fill() (repair func())
	damageHead()
}

const garbage = "\xff\xff garbage"

func newAdmin(s *site) storeAdmin {
	prefix := "/leadership/cluster-test/"
	if s.mode == inDirectMode {
		prefix = "/leadership-direct/"
	}
	switch s.server.Kind() {
	case storeserver.Postgres:
		return newPostgresAdmin(s)
	case storeserver.Redis:
		return newRedisAdmin(s, prefix)
	case storeserver.Etcd:
		return newEtcdAdmin(s, prefix)
	}
	return newS3Admin(s, strings.TrimPrefix(prefix, "/"))
}

// raftFiles are the data directories of all nodes, which keep running.
type raftFiles struct {
	t *testing.T
	c *harness.Cluster
}

func (r raftFiles) parts() map[string][]byte {
	parts := map[string][]byte{}
	for _, n := range r.c.Nodes {
		segments, err := filepath.Glob(filepath.Join(n.DataDir, "log", "wal-*"))
		must(r.t, err)
		for _, path := range segments {
			parts[path] = contents(r.t, path)
		}
	}
	return parts
}

func (r raftFiles) put(name string, content []byte) {
	file, err := os.OpenFile(name, os.O_WRONLY, 0)
	must(r.t, err)
	defer file.Close()
	_, err = file.Write(content)
	must(r.t, err)
}

func (r raftFiles) remove(name string) { must(r.t, os.RemoveAll(name)) }

func (r raftFiles) erase() {
	for _, n := range r.c.Nodes {
		r.remove(n.DataDir)
	}
}

// postgresAdmin keeps one connection, which outlasts a refusal of new ones.
type postgresAdmin struct {
	*site
	conn *pgx.Conn
}

func newPostgresAdmin(s *site) *postgresAdmin {
	conn, err := pgx.Connect(s.t.Context(), s.server.URL()+"&default_transaction_read_only=off")
	must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return &postgresAdmin{s, conn}
}

func (p *postgresAdmin) exec(statement string, args ...any) {
	p.t.Helper()
	_, err := p.conn.Exec(p.t.Context(), statement, args...)
	must(p.t, err)
}

func (p *postgresAdmin) settings() string { return p.server.Settings(p.server.Address()) }
func (p *postgresAdmin) url() string      { return p.server.URL() }

func (p *postgresAdmin) refuseLogin() (repair func()) {
	p.exec("ALTER ROLE postgres NOLOGIN")
	p.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
	return func() { p.exec("ALTER ROLE postgres LOGIN") }
}

func (p *postgresAdmin) refuseWrites() (repair func()) {
	set := func(value string) {
		p.exec("ALTER SYSTEM SET default_transaction_read_only = " + value)
		p.exec("SELECT pg_reload_conf()")
	}
	set("on")
	return func() { set("off") }
}

func (p *postgresAdmin) fill() (repair func()) {
	return p.exhaustDisk(func(free func()) { // PostgreSQL exits if it cannot write its own log
		p.server.Kill()
		free()
		p.restartStore()
	})
}

func (p *postgresAdmin) parts() map[string][]byte {
	rows, err := p.conn.Query(p.t.Context(), "SELECT name, value FROM leadership.cell WHERE name LIKE 'e/%'")
	must(p.t, err)
	parts, name, value := map[string][]byte{}, "", []byte{}
	_, err = pgx.ForEachRow(rows, []any{&name, &value}, func() error { parts[name] = value; return nil })
	must(p.t, err)
	return parts
}

func (p *postgresAdmin) put(name string, content []byte) {
	p.exec("INSERT INTO leadership.cell VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2", name, content)
}

func (p *postgresAdmin) remove(name string) {
	p.exec("DELETE FROM leadership.cell WHERE name = $1", name)
}

func (p *postgresAdmin) damageHead() {
	p.exec("UPDATE leadership.head SET value = $1, version = version + 1", []byte(garbage))
}

func (p *postgresAdmin) erase() {
	harness.Await(p.t, leaderTTL, "dropping the schema", func() error { // it can lose a deadlock
		_, err := p.conn.Exec(p.t.Context(), "DROP SCHEMA leadership CASCADE")
		return err
	})
}

// redisAdmin keeps one connection, which outlasts a new password.
type redisAdmin struct {
	*site
	conn   *redis.Conn
	prefix string
}

func newRedisAdmin(s *site, prefix string) *redisAdmin {
	c := redis.NewClient(&redis.Options{Addr: s.server.Address(), ReadTimeout: commandWithin})
	s.t.Cleanup(func() { _ = c.Close() })
	return &redisAdmin{s, c.Conn(), prefix}
}

func (r *redisAdmin) do(args ...any) {
	r.t.Helper()
	must(r.t, r.conn.Do(r.t.Context(), args...).Err())
}

func (r *redisAdmin) settings() string { return r.server.Settings(r.server.Address()) }
func (r *redisAdmin) url() string      { return "redis://" + r.server.Address() }

func (r *redisAdmin) refuseLogin() (repair func()) {
	r.do("CONFIG", "SET", "requirepass", "another")
	r.do("CLIENT", "KILL", "USER", "default")
	return func() { r.do("CONFIG", "SET", "requirepass", "") }
}

// refuseWrites makes the server the replica of a primary that never answers.
func (r *redisAdmin) refuseWrites() (repair func()) {
	primary, err := net.Listen("tcp", "127.0.0.1:0")
	must(r.t, err)
	r.t.Cleanup(func() { _ = primary.Close() })
	r.do("REPLICAOF", "127.0.0.1", fmt.Sprint(primary.Addr().(*net.TCPAddr).Port))
	return func() { r.do("REPLICAOF", "NO", "ONE") }
}

func (r *redisAdmin) fill() (repair func()) {
	r.do("CONFIG", "SET", "maxmemory", "1")
	return func() { r.do("CONFIG", "SET", "maxmemory", "0") }
}

func (r *redisAdmin) parts() map[string][]byte {
	cells, err := r.conn.HGetAll(r.t.Context(), r.prefix+"cells").Result()
	must(r.t, err)
	parts := map[string][]byte{}
	for name, value := range cells {
		if strings.HasPrefix(name, "e/") {
			parts[name] = []byte(value)
		}
	}
	return parts
}

func (r *redisAdmin) put(name string, content []byte) {
	r.do("HSET", r.prefix+"cells", name, content)
	r.do("ZADD", r.prefix+"names", 0, name)
}

func (r *redisAdmin) remove(name string) {
	r.do("ZREM", r.prefix+"names", name)
	r.do("HDEL", r.prefix+"cells", name)
}

func (r *redisAdmin) damageHead() {
	r.do("HSET", r.prefix+"head", "value", garbage, "version", 1<<40)
}

func (r *redisAdmin) erase() { r.do("FLUSHALL") }
