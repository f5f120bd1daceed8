//go:build setup

package postgres_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

var quietCopy = client.Options{Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}

func openCopy(t *testing.T, url string) *client.Client {
	t.Helper()
	c, err := pgdirect.Open(t.Context(), url, quietCopy)
	ok(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// runsOnce checks that a job runs in the first copy, and is skipped in the second.
func runsOnce(t *testing.T, key string, first, second *client.Client) {
	t.Helper()
	runJob(t, first, key, true)
	runJob(t, second, key, false)
}

func runJob(t *testing.T, c *client.Client, key string, due bool) {
	t.Helper()
	ran, err := c.Once(t.Context(), client.Scope{ID: "job"}, key, func(context.Context, client.Token) error { return nil })
	if err != nil || ran != due {
		t.Fatalf("key %s: ran: %v, %v", key, ran, err)
	}
}

// contest checks that a scope has one leader at a time, each with a higher fence.
type contest struct {
	*testing.T
	mu     sync.Mutex
	leader *client.Client
	fence  uint64
}

func (x *contest) join(c *client.Client) {
	go func() {
		_ = c.Run(x.Context(), []client.Scope{{ID: "work"}}, func(ctx context.Context, token client.Token) error {
			x.elected(c, token)
			<-ctx.Done()
			return nil
		})
	}()
}

func (x *contest) elected(c *client.Client, token client.Token) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.leader != nil {
		if former, holds := x.leader.Holds("work"); holds && former.Fence == x.fence || token.Fence <= x.fence {
			x.Errorf("fence %d follows %d, whose lease is valid: %v", token.Fence, x.fence, holds)
		}
	}
	x.leader, x.fence = c, token.Fence
}

func (x *contest) awaitAbove(least uint64) (fence uint64) {
	x.Helper()
	poll.Until(x, "a new leader", func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		fence = x.fence
		return fence > least
	})
	return fence
}

// The standby never sees the leader's session, and the copy that finds the standby has never seen it either.
func TestDirectFailsOverToAnAsynchronousStandby(t *testing.T) {
	t.Parallel()
	primary := start(t)
	standby := standbyOf(t, primary)
	streaming(t, primary)
	early, late := openCopy(t, primary.URL()), openCopy(t, primary.URL())
	runsOnce(t, "replicated", early, late)
	written, replica := value[string](t, session(t, primary.URL()), "SELECT pg_current_wal_lsn()::text"), session(t, standby.URL())
	poll.Until(t, "replication", func() bool { return value[bool](t, replica, "SELECT pg_last_wal_replay_lsn() >= $1::pg_lsn", written) })
	standby.Stop()
	runsOnce(t, "lost", early, late)
	ok(t, early.Close())
	ok(t, late.Close())

	path, err := storeserver.NewProxy(primary.Address())
	ok(t, err)
	t.Cleanup(path.Close)
	x := &contest{T: t}
	former := openCopy(t, storeserver.PostgresURL(path.Address()))
	x.join(former)
	fence := x.awaitAbove(0)
	primary.Kill()
	ok(t, standby.Restart(t.Context()))
	promote(t, standby)
	successor := openCopy(t, both(t, primary, standby))
	x.join(successor)
	fence = x.awaitAbove(fence)

	runJob(t, successor, "replicated", false)
	runsOnce(t, "lost", successor, openCopy(t, standby.URL()))
	path.SetTarget(standby.Address()) // the former leader returns with entries that no longer exist
	ok(t, successor.Close())
	fence = x.awaitAbove(fence)

	standby.Kill()
	ok(t, standby.Restart(t.Context()))
	x.join(openCopy(t, standby.URL()))
	_ = former.Close() // it may have kept its lease, and may not have a connection yet
	x.awaitAbove(fence)
}

func TestDirectThroughATransactionPooler(t *testing.T) {
	t.Parallel()
	server := start(t, "default_transaction_isolation=serializable")
	url := pooler(t, server) + "&pgbouncer=true&search_path=shop&tcp_user_timeout=9000"
	first, second := openCopy(t, url), openCopy(t, url)
	runsOnce(t, "key", first, second)
	x := &contest{T: t}
	x.join(first)
	fence := x.awaitAbove(0)
	x.join(second)
	ok(t, first.Close())
	x.awaitAbove(fence)
	ok(t, second.Close())
	for range 3 { // each of the pooler's connections
		plain, _, _ := strings.Cut(url, "&pgbouncer")
		conn := session(t, plain+"&default_query_exec_mode=exec")
		query(t, conn, "BEGIN")
		if level := value[string](t, conn, "SHOW transaction_isolation"); level != "serializable" {
			t.Errorf("the application's next transaction is %s", level)
		}
		if value[int](t, conn, "SELECT count(*) FROM pg_listening_channels()") > 0 {
			t.Error("a shared connection listens, so other clients get the notifications")
		}
	}
}

func TestDirectWithTheRestrictionsOfManagedServices(t *testing.T) {
	t.Parallel()
	server := start(t, "fsync=off", "full_page_writes=off")
	admin, url := session(t, server.URL()), strings.Replace(server.URL(), "//postgres@", "//app@", 1)
	query(t, admin, `CREATE USER app; DO $$ DECLARE f regprocedure; BEGIN
		FOR f IN SELECT oid FROM pg_proc WHERE proname ~ '^pg_(control|logical|.*wal)' LOOP
			EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', f);
		END LOOP; END $$`)
	const remedy = `CREATE SCHEMA leadership AUTHORIZATION "app"`
	if _, err := pgdirect.Open(t.Context(), url, quietCopy); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Fatalf("without a schema: %v", err)
	}
	query(t, admin, remedy)
	runsOnce(t, "key", openCopy(t, url), openCopy(t, url))

	roles, _ := postgres.RoleSQL("migrated")
	schema, _ := postgres.SchemaSQL("migrated", 0)
	query(t, admin, roles+schema+"GRANT migrated_runtime TO app")
	runsOnce(t, "key", openCopy(t, url+"&leadership_schema=migrated"), openCopy(t, url+"&leadership_schema=migrated"))

	if _, err := postgres.Open(t.Context(), postgres.Options{URL: server.URL(), Schema: "nodes", ClusterID: "c"}); err == nil ||
		!strings.Contains(err.Error(), "fsync is off") {
		t.Errorf("nodes must keep their stricter rule: %v", err)
	}
}

func TestDirectWithTheApplicationsPool(t *testing.T) {
	t.Parallel()
	server := start(t, "default_transaction_isolation=repeatable read")
	for _, mode := range []string{"cache_statement", "describe_exec", "exec", "simple_protocol"} {
		pool, err := pgxpool.New(t.Context(), server.URL()+"&pool_max_conns=1&default_query_exec_mode="+mode)
		ok(t, err)
		db := stdlib.OpenDB(*pool.Config().ConnConfig)
		db.SetMaxOpenConns(1)
		first, err := pgdirect.OpenPool(t.Context(), pool, mode, quietCopy)
		ok(t, err)
		second, err := pgdirect.OpenDB(t.Context(), db, mode, quietCopy)
		ok(t, err)
		runsOnce(t, "key", first, second)
		admin := session(t, server.URL())
		poll.Until(t, "a listener for each copy", func() bool {
			return value[int](t, admin, "SELECT count(*) FROM pg_stat_activity WHERE query = $1", `LISTEN "`+mode+`"`) == 2
		})
		ok(t, first.Close())
		ok(t, second.Close())
		var level string
		ok(t, pool.QueryRow(t.Context(), "SHOW transaction_isolation").Scan(&level))
		if level != "repeatable read" {
			t.Errorf("the application's next transaction is %s", level)
		}
		ok(t, db.Close())
		pool.Close()
	}
}
